import { readFileSync } from 'node:fs'
import { Command } from 'commander'
import { addGlobalOptions } from './definitions/global-options.ts'
import { addInspection } from './definitions/inspection.ts'
import { addElect, addRun } from './definitions/run.ts'
import { addLatch, addSemaphore } from './definitions/synchronizers.ts'
import { completionFor, SHELLS } from './completion.ts'
import { print } from './output/print.ts'

const HELP = `
Examples:
  export HOLDFAST_URL=redis://redis.internal:6379
  holdfast run nightly -- ./report.sh
  holdfast ls

"holdfast help <command>" shows a command's options and exit codes. All commands
exit with 64 for a wrong command line, 69 if the server is unreachable or refuses
the request, and 70 if holdfast itself fails.`

/** Defines the command line. Each action imports its implementation, so only the chosen command is loaded. */
export function createProgram(): Command {
  const holdfast = new Command('holdfast')
    .description('Run commands under a distributed lock')
    .version(readVersion(), '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .helpCommand('help [command]', 'print the help for a command')
    .configureHelp({ showGlobalOptions: true })
    .addHelpText('after', HELP)
    .exitOverride()
    .showHelpAfterError('(see holdfast --help)')
  addGlobalOptions(holdfast)
  addRun(holdfast)
  addElect(holdfast)
  addInspection(holdfast)
  addLatch(holdfast)
  addSemaphore(holdfast)
  holdfast
    .command('completion <shell>')
    .description(`print a completion script for ${SHELLS.join(', ')}`)
    .addHelpText('after', '\nExample:\n  source <(holdfast completion bash)')
    .action((shell: string) => {
      print(completionFor(shell, holdfast))
    })
  return holdfast
}

function readVersion(): string {
  const text = readFileSync(new URL('../package.json', import.meta.url), 'utf8')
  return (JSON.parse(text) as { readonly version: string }).version
}
