import type { Command } from 'commander'
import { EXIT_CODES } from '../exit.ts'
import { parseSeconds } from './values.ts'

/** The example and exit codes that are appended to a command's help. */
interface Help {
  /** An example command line, without the leading `holdfast`. */
  readonly example: string
  /** The command's own exit codes and their meanings. */
  readonly exits: Readonly<Record<number, string>>
}

/** The definition of a subcommand that takes at most one positional argument. */
interface SimpleCommand<Options> extends Help {
  readonly usage: string
  readonly description: string
  /** Imports the command's implementation when the command runs. */
  readonly load: () => Promise<(argument: never, options: Options) => Promise<void>>
}

const COMMON_EXIT_DESCRIPTIONS = {
  [EXIT_CODES.usage]: 'invalid command line or address',
  [EXIT_CODES.unavailable]: 'the server is unreachable or refused the request',
}

/** Defines a subcommand of `parent`. */
export function addSimpleCommand<Options extends object>(
  parent: Command,
  definition: SimpleCommand<Options>,
): Command {
  const command = parent.command(definition.usage).description(definition.description)
  return withHelp(command, definition).action(async () => {
    const action = await definition.load()
    await action(command.args[0] as never, command.optsWithGlobals<Options>())
  })
}

/** Appends an example and the exit codes to the help. */
export function withHelp(command: Command, { example, exits }: Help): Command {
  const exitCodeLines = Object.entries({ ...COMMON_EXIT_DESCRIPTIONS, ...exits }).map(
    ([code, text]) => `  ${code.padEnd(5)}${text}`,
  )
  return command.addHelpText(
    'after',
    ['', 'Example:', `  holdfast ${example}`, '', 'Exit codes:', ...exitCodeLines].join('\n'),
  )
}

/** Adds the `-w, --wait` timeout option to a command. */
export function withWait(command: Command): Command {
  return command.option('-w, --wait <duration>', 'give up after this long, e.g. 30, 30s or 5m', parseSeconds)
}
