import { Option, type Command } from 'commander'
import type { Words } from '../commands/run.js'
import { CODES, Exit } from '../exit.js'
import { between, seconds } from './values.js'

const KINDS = ['fair', 'read', 'write', 'fenced', 'permits'] as const
const LEASE_S = 30

/** Defines `run`. */
export function addRun(holdfast: Command): void {
  const command = holdfast
    .command('run')
    .usage('[options] <name> -- <command…>')
    .description('run a command while it holds a lock')
    .argument('<name>')
    .argument('[command...]')
    .option('-n, --nonblock', 'give up at once if somebody else has the lock')
    .option('-w, --wait <seconds>', 'give up after this time', seconds)
    .option(
      '-E, --conflict-exit-code <n>',
      'the exit code if somebody else has it',
      between(0, 255),
      CODES.busy,
    )
    .option('--min-hold <seconds>', 'keep the lock for so long at least', seconds)
    .option('-c, --command <line>', 'a line for the shell, in place of a command')
    .option('-v, --verbose', 'tell who has the lock, also where nobody reads along')
  withLeaseOptions(withLockOptions(command)).action(async (name: string, words: string[]) => {
    const { run } = await import('../commands/run.js')
    const options = command.optsWithGlobals<Parameters<typeof run>[2] & { readonly command?: string }>()
    process.exitCode = await run(name, wordsOf(holdfast, words, options.command), options)
  })
}

/** Defines `elect`. */
export function addElect(holdfast: Command): void {
  const command = holdfast
    .command('elect')
    .usage('[options] <name> -- <command…>')
    .description('run a command on one machine, and on the next one if that fails')
    .argument('<name>')
    .argument('[command...]')
    .option('-c, --command <line>', 'a line for the shell, in place of a command')
  withLeaseOptions(command).action(async (name: string, words: string[]) => {
    const { elect } = await import('../commands/elect.js')
    const options = command.optsWithGlobals<Parameters<typeof elect>[2] & { readonly command?: string }>()
    process.exitCode = await elect(name, wordsOf(holdfast, words, options.command), options)
  })
}

/** Adds the options that say which object it is. */
function withLockOptions(command: Command): Command {
  const kinds: readonly Option[] = [
    new Option('--fair', 'first come, first served, across all machines'),
    new Option('--read', 'beside other readers, and never beside a writer'),
    new Option('--write', 'beside nobody, where others use --read'),
    new Option('--fenced', 'with a token that grows with every holder, in HOLDFAST_TOKEN'),
    new Option('--permits <n>', 'at most n at a time')
      .argParser(between(1, Number.MAX_SAFE_INTEGER))
      .conflicts('minHold'),
  ]
  for (const [i, kind] of kinds.entries())
    command.addOption(kind.conflicts(KINDS.filter((_, other) => other !== i).slice()))
  return command
}

/** Adds the options that say how long a lease lasts without its holder. */
function withLeaseOptions(command: Command): Command {
  return command
    .option('--lease <seconds>', 'how long the lock outlives a machine that died', seconds, LEASE_S)
    .option(
      '--grace <seconds>',
      'from TERM to KILL, if the lock is lost (default: 5, or a quarter of the lease)',
      seconds,
    )
}

/** The command behind `--`, or the line for a shell. @throws Exit */
function wordsOf(holdfast: Command, words: readonly string[], line: string | undefined): Words {
  const [file, ...args] = words
  if (line !== undefined && file === undefined) return ['/bin/sh', '-c', line]
  if (line !== undefined) throw new Exit(CODES.usage, 'Either -c LINE or a command behind --, not both')
  const { rawArgs = [] } = holdfast as { readonly rawArgs?: readonly string[] }
  const behind = rawArgs.includes('--') ? rawArgs.length - rawArgs.indexOf('--') - 1 : 0
  if (behind > words.length)
    throw new Exit(
      CODES.usage,
      'The name of the lock stands before --, as in: holdfast run nightly -- ./report.sh',
    )
  // Options of the command would else be taken for ours.
  if (file === undefined || behind !== words.length)
    throw new Exit(CODES.usage, 'The command stands behind --, as in: holdfast run nightly -- ./report.sh')
  return [file, ...args]
}
