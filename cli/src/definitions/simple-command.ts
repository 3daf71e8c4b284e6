import type { Command } from 'commander'
import { seconds } from './values.js'

/** A command with at most one argument. */
interface SimpleCommand<O> {
  readonly usage: string
  readonly description: string
  /** Imports the implementation. */
  readonly load: () => Promise<(argument: never, options: O) => Promise<void>>
}

/** Defines a subcommand of `parent`. */
export function add<O extends object>(
  parent: Command,
  { usage, description, load }: SimpleCommand<O>,
): Command {
  const command = parent.command(usage).description(description)
  return command.action(async () => {
    const action = await load()
    await action(command.args[0] as never, command.optsWithGlobals<O>())
  })
}

/** Adds `-w`. */
export function withWait(command: Command): Command {
  return command.option('-w, --wait <seconds>', 'give up after this time', seconds)
}
