import { readFileSync } from 'node:fs'
import { Command } from 'commander'
import { addGlobalOptions } from './definitions/global-options.js'
import { addInspection } from './definitions/inspection.js'
import { addElect, addRun } from './definitions/run.js'
import { addLatch, addSemaphore } from './definitions/synchronizers.js'
import { completionFor, SHELLS } from './completion.js'
import { print } from './output/print.js'

/** Defines the command line. Each action imports its implementation, so only the chosen command is loaded. */
export function program(): Command {
  const holdfast = new Command('holdfast')
    .description('Run commands under a distributed lock')
    .version(version())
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
    .action((shell: string) => {
      print(completionFor(shell, holdfast))
    })
  return holdfast
}

function version(): string {
  const text = readFileSync(new URL('../package.json', import.meta.url), 'utf8')
  return (JSON.parse(text) as { readonly version: string }).version
}
