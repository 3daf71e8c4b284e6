/** Reads the commands, arguments and flags of the built command from its help. Run as a program, it prints them. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { freePort } from '../../support/ports.js'

export interface Flag {
  readonly value: 'none' | 'required' | 'optional'
  readonly short?: string | undefined
  readonly env?: string | undefined
  readonly default?: string | undefined
}

export interface CommandSurface {
  /** In order, without their names: `<>` is required, `[]` is optional, and `...` repeats. */
  readonly arguments: readonly string[]
  readonly flags: Readonly<Record<string, Flag>>
}

/** By the full command, such as `holdfast latch set`. */
export type Surface = Readonly<Record<string, CommandSurface>>

/** `program` is the script of the command. */
export async function surfaceOf(program: string): Promise<Surface> {
  const url = `redis://127.0.0.1:${await freePort()}`
  const surface: Record<string, CommandSurface> = {}
  const visit = async (path: readonly string[], parameters: readonly string[]): Promise<void> => {
    const { stdout } = await promisify(execFile)(process.execPath, [program, '--url', url, ...path, '--help'])
    surface[['holdfast', ...path].join(' ')] = {
      arguments: parameters.filter((word) => word !== '[options]').map((word) => word.replace(/[\w-]/g, '')),
      flags: Object.fromEntries(entriesOf(stdout, 'Options').map(flagOf)),
    }
    for (const { term } of entriesOf(stdout, 'Commands')) {
      const [name = '', ...rest] = term.split(' ')
      // `help` has no help of its own.
      if (name !== 'help') await visit([...path, name.replace(/\|.*/, '')], rest)
    }
  }
  await visit([], [])
  return surface
}

interface Entry {
  readonly term: string
  readonly description: string
}

/** The two columns of a section of the help, with wrapped lines joined. */
function entriesOf(help: string, heading: string): readonly Entry[] {
  const section = new RegExp(`^${heading}:\n((?: .*\n)+)`, 'm').exec(help)?.[1] ?? ''
  const lines = section
    .replace(/\n {3,}/g, ' ')
    .split('\n')
    .filter(Boolean)
  return lines.map((line) => {
    const [term = '', description = ''] = line.trim().split(/ {2,}/)
    return { term, description }
  })
}

function flagOf({ term, description }: Entry): readonly [string, Flag] {
  const [, short, long = term, bracket] = /^(?:(-\w), )?(--[\w-]+)(?: ([<[]))?/.exec(term) ?? []
  const value = bracket === undefined ? 'none' : bracket === '<' ? 'required' : 'optional'
  const env = /env: (\w+)/.exec(description)?.[1]
  return [long, { value, short, env, default: /default: "?([^",)]+)/.exec(description)?.[1] }]
}

if (process.argv[1] === import.meta.filename)
  console.log(JSON.stringify(await surfaceOf(String(process.argv[2])), undefined, 2))
