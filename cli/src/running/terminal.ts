import { spawnSync } from 'node:child_process'
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs'

/**
 * Whether this process is in the foreground of a terminal: then a command that asks for a password, or draws on the screen, has to
 * be there, too. But only one group at a time can be: in a pipe that is the group of the others, of which one may be `less`.
 */
export function isInForeground(): boolean {
  if (isPipe(0) || isPipe(1) || !hasTerminal()) return false
  const [own, foreground] = readProcessGroups()
  return own !== undefined && own === foreground
}

function isPipe(fd: number): boolean {
  return fstatSync(fd).isFIFO()
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

/** The process group of this process, and that which its terminal listens to. */
function readProcessGroups(): readonly (string | undefined)[] {
  try {
    // After the program's name in brackets, which may hold anything: state, parent, group, session, terminal, its foreground.
    const [, , own, , , foreground] =
      readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
    return [own, foreground]
  } catch {
    const columns = ['-o', 'pgid=', '-o', 'tpgid=']
    const result = spawnSync('ps', [...columns, '-p', String(process.pid)], { encoding: 'utf8' })
    return (result.stdout as string | null)?.trim().split(/\s+/) ?? []
  }
}
