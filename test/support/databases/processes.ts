/** Launches, lists and signals server processes. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'

const SETPRIV = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path))
const NOBODY = 65_534

/** The uid for servers if the tests run as root, which the servers refuse to do. Otherwise undefined. */
export const SERVER_USER = process.getuid?.() === 0 ? NOBODY : undefined

export interface Command {
  readonly program: string
  readonly args: readonly string[]
  /** The working directory. */
  readonly dir: string
  /** The file to which stdout and stderr are appended. */
  readonly log: string
  /** The file to use as stdin, if any. */
  readonly input?: string | undefined
  /** The location of the program's support files, if they are not next to the executable. */
  readonly files?: string | undefined
  /** The signal that the program gets when this process ends. Defaults to SIGKILL. */
  readonly deathSignal?: NodeJS.Signals
}

/**
 * Starts a program as {@link SERVER_USER}. The program dies with this process, even if this process is
 * killed.
 */
export function launch(command: Command): ChildProcess {
  const { program, args, dir, log, input, files = program, deathSignal = 'SIGKILL' } = command
  const [file, ...before] = prefixFor(program, files, deathSignal)
  const user =
    SETPRIV === undefined && SERVER_USER !== undefined ? { uid: SERVER_USER, gid: SERVER_USER } : {}
  const output = openSync(log, 'a')
  const reads = input === undefined ? 'ignore' : openSync(input, 'r')
  try {
    return spawn(file, [...before, ...args], { ...user, cwd: dir, stdio: [reads, output, output] })
  } finally {
    closeSync(output)
    if (reads !== 'ignore') closeSync(reads)
  }
}

function prefixFor(program: string, files: string, deathSignal: string): [string, ...string[]] {
  if (SETPRIV === undefined) return [program]
  const user =
    SERVER_USER === undefined ? [] : ['--reuid', SERVER_USER, '--regid', SERVER_USER, '--clear-groups']
  // Root's cache directory is often inaccessible to other users.
  const reading = [
    '--inh-caps',
    '+dac_override',
    '--ambient-caps',
    '+dac_override',
    '--securebits',
    '+no_setuid_fixup',
  ]
  const capabilities = SERVER_USER === undefined || isWorldAccessible(realpathSync(files)) ? [] : reading
  return [SETPRIV, ...user.map(String), ...capabilities, '--pdeathsig', deathSignal, '--', program]
}

function isWorldAccessible(path: string): boolean {
  const open = (statSync(path).mode & 0o001) !== 0
  return open && (dirname(path) === path || isWorldAccessible(dirname(path)))
}

/** Returns the pids of a process and its live descendants. */
export function processTree(root: number): number[] {
  const parents = parentPids()
  const isBelow = (pid: number | undefined): boolean =>
    pid !== undefined && (pid === root || isBelow(parents.get(pid)))
  return [...parents.keys()].filter(isBelow)
}

/** Whether any of the processes is still running. */
export function isAnyRunning(pids: readonly number[]): boolean {
  const parents = parentPids()
  return pids.some((pid) => parents.has(pid))
}

/** Sends a signal to each process that still exists. */
export function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, name)
    } catch {
      // The process has already exited.
    }
  }
}

/** Maps the pid of every live process to its parent's pid. */
function parentPids(): Map<number, number> {
  const lines = existsSync('/proc/self/stat') ? linesOfProc() : linesOfPs()
  const columns = lines.map((line) => line.trim().split(/\s+/))
  return new Map(
    columns
      .filter(([, , state]) => !state?.startsWith('Z'))
      .map(([pid, parent]) => [Number(pid), Number(parent)]),
  )
}

function linesOfPs(): string[] {
  return spawnSync('ps', ['-A', '-o', 'pid=,ppid=,state='], { encoding: 'utf8' }).stdout.trim().split('\n')
}

/** Reads the same columns from /proc, because many containers lack `ps`. */
function linesOfProc(): string[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.flatMap((pid) => {
    try {
      // The command name in parentheses may contain any character.
      return readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^(\d+) \(.*\) (\S) (\d+) .*$/s, '$1 $3 $2')
    } catch {
      return []
    }
  })
}
