/** Finds the Node.js executables that run the measured code. */
import { execFileSync } from 'node:child_process'
import { ensureRuntime } from '../../tools/servers/runtimes.mjs'

export interface NodeBinary {
  readonly path: string
  readonly version: string
}

/** Resolves a value of `--node`: `current`, `24`, which is downloaded if necessary, or an executable. */
export async function findNode(choice: string): Promise<NodeBinary> {
  let path = choice
  if (choice === 'current') path = process.execPath
  else if (choice === '24') path = await ensureRuntime('node24')
  try {
    const version = execFileSync(path, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim()
    return { path, version }
  } catch (cause) {
    throw new Error(`--node must be current, 24 or a Node.js executable, but is ${choice}`, { cause })
  }
}
