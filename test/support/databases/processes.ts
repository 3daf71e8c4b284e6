/** Processes of this machine: who they run as, when they end, and who started whom. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'

const SETPRIV = ['/usr/bin/setpriv', '/bin/setpriv'].find((path) => existsSync(path))
const NOBODY = 65_534

/** Whom servers run as where we are root, since they refuse to be; undefined: as we do. */
export const SERVER_USER = process.getuid?.() === 0 ? NOBODY : undefined

export interface Command {
  readonly program: string
  readonly args: readonly string[]
  /** The working folder. */
  readonly dir: string
  /** What the program prints is added to this file. */
  readonly log: string
  /** What it reads. Omitted: nothing. */
  readonly input?: string | undefined
  /** Where its own files are, if not beside the program. */
  readonly files?: string | undefined
}

/** Starts a program as {@link SERVER_USER}. It ends with this process, also when this one is killed. */
export function launch({ program, args, dir, log, input, files = program }: Command): ChildProcess {
  const [file, ...before] = prefixFor(program, files)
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

function prefixFor(program: string, files: string): [string, ...string[]] {
  if (SETPRIV === undefined) return [program]
  const user =
    SERVER_USER === undefined ? [] : ['--reuid', SERVER_USER, '--regid', SERVER_USER, '--clear-groups']
  // The cache folder of root is often closed to everybody else.
  const reading = [
    '--inh-caps',
    '+dac_override',
    '--ambient-caps',
    '+dac_override',
    '--securebits',
    '+no_setuid_fixup',
  ]
  const rights = SERVER_USER === undefined || isWorldAccessible(realpathSync(files)) ? [] : reading
  return [SETPRIV, ...user.map(String), ...rights, '--pdeathsig', 'KILL', '--', program]
}

function isWorldAccessible(path: string): boolean {
  const open = (statSync(path).mode & 0o001) !== 0
  return open && (dirname(path) === path || isWorldAccessible(dirname(path)))
}

/** A process and all that it has started, without those that have ended. */
export function processTree(root: number): number[] {
  const parents = parentPids()
  const isBelow = (pid: number | undefined): boolean =>
    pid !== undefined && (pid === root || isBelow(parents.get(pid)))
  return [...parents.keys()].filter(isBelow)
}

/** Whether one of them has not ended. */
export function isAnyRunning(pids: readonly number[]): boolean {
  const parents = parentPids()
  return pids.some((pid) => parents.has(pid))
}

/** Sends a signal to each that is still there. */
export function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, name)
    } catch {
      // It has ended by itself.
    }
  }
}

/** Every process that has not ended, with the one that started it. */
function parentPids(): Map<number, number> {
  const lines = existsSync('/proc/self/stat') ? linesOfProc() : linesOfPs()
  const words = lines.map((line) => line.trim().split(/\s+/))
  return new Map(
    words
      .filter(([, , state]) => !state?.startsWith('Z'))
      .map(([pid, parent]) => [Number(pid), Number(parent)]),
  )
}

function linesOfPs(): string[] {
  return spawnSync('ps', ['-A', '-o', 'pid=,ppid=,state='], { encoding: 'utf8' }).stdout.trim().split('\n')
}

/** The same from Linux itself: `ps` is missing in many containers. */
function linesOfProc(): string[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  return pids.flatMap((pid) => {
    try {
      // The name of the program, in brackets, may hold anything.
      return readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^(\d+) \(.*\) (\S) (\d+) .*$/s, '$1 $3 $2')
    } catch {
      return []
    }
  })
}
