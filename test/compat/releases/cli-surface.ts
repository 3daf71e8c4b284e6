/** Reads the commands, arguments and flags of the CLI from its definition. */
import { join } from 'node:path'
import type { createProgram } from '../../../cli/src/program.js'

type Command = ReturnType<typeof createProgram>
type Option = Command['options'][number]

interface Flag {
  readonly value: 'none' | 'required' | 'optional'
  readonly short?: string
  readonly env?: string
  readonly default?: string
}

interface CommandSurface {
  /** In order, without their names: `<>` is required, `[]` is optional, and `...` repeats. */
  readonly arguments: readonly string[]
  readonly flags: Readonly<Record<string, Flag>>
}

/** By the full command, such as `holdfast latch set`. */
export type Surface = Readonly<Record<string, CommandSurface>>

/** `folder` is the project or an unpacked release. */
export async function surfaceOf(folder: string): Promise<Surface> {
  const module = (await import(join(folder, 'cli/src/program.ts'))) as Record<string, () => Command>
  // The function is called `program` in c80bc81.
  const program = (module['createProgram'] ?? module['program'])?.()
  if (program === undefined) throw new Error(`${folder} does not define the command line`)
  return Object.fromEntries(commandsOf(program, program.name()))
}

function commandsOf(command: Command, path: string): readonly (readonly [string, CommandSurface])[] {
  const help = command.createHelp()
  const flags = help.visibleOptions(command).map((option) => {
    return [option.long ?? option.flags, flagOf(option, help.optionDescription(option))] as const
  })
  const parameters = command.registeredArguments.map(({ required, variadic }) => {
    const dots = variadic ? '...' : ''
    return required ? `<${dots}>` : `[${dots}]`
  })
  return [
    [path, { arguments: parameters, flags: Object.fromEntries(flags) }],
    ...command.commands.flatMap((child) => commandsOf(child, `${path} ${child.name()}`)),
  ]
}

/** Leaves out what the flag lacks, because a later version may add it. Some defaults appear only in the help. */
function flagOf({ required, optional, short }: Option, description: string): Flag {
  const env = /env: (\w+)/.exec(description)?.[1]
  const fallback = /default: "?([^",)]+)/.exec(description)?.[1]
  return {
    value: required ? 'required' : optional ? 'optional' : 'none',
    ...(short !== undefined && { short }),
    ...(env !== undefined && { env }),
    ...(fallback !== undefined && { default: fallback }),
  }
}
