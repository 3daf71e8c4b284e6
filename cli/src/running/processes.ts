import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

/** A process, as the system tells of it. */
interface ProcessInfo {
  readonly pid: number
  readonly group: number
  /** Undefined where the system does not tell. */
  readonly session: number | undefined
  readonly isDead: boolean
}

/** The first process of a command. */
export interface GroupLeader {
  /** Its number, and that of its group. */
  readonly id: number
  /** When it began, in the system's own count; undefined: nobody tells, or it has ended. */
  readonly startTime: string | undefined
}

/** Notes who has this number now. */
export function identifyLeader(id: number): GroupLeader {
  return { id, startTime: startTimeOf(id) }
}

/** Whether the number belongs to another process by now: the system gives it again when nobody of the group is left. */
export function isPidReused({ id, startTime: began }: GroupLeader): boolean {
  const current = startTimeOf(id)
  return current !== undefined && current !== began
}

/** The processes that have this owner in `HOLDFAST_OWNERS`. Empty without a /proc of our own. */
export function findByOwner(owner: string): readonly number[] {
  const hasOwner = ({ pid }: ProcessInfo): boolean => {
    try {
      return readFileSync(`/proc/${String(pid)}/environ`, 'utf8')
        .split('\0')
        .some((entry) => entry.startsWith('HOLDFAST_OWNERS=') && entry.endsWith(owner))
    } catch {
      return false
    }
  }
  return isOuterProc()
    ? []
    : processes()
        .filter(hasOwner)
        .map(({ pid }) => pid)
}

/** Sends a signal to one process. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  if (isSafeTarget(pid)) signalTo(pid, signal)
}

/** Sends a signal to a process group. Returns false if the group is empty. */
export function signalGroup(id: number, signal: NodeJS.Signals | 0): boolean {
  return signalTo(-id, signal)
}

/**
 * Sends a signal once to each process in the groups with these ids, and in the sessions with these ids: `timeout`, for
 * example, starts a group of its own.
 */
export function signalAll(ids: readonly number[], signal: NodeJS.Signals): void {
  const targets = ids.filter(isSafeTarget)
  for (const id of targets) signalGroup(id, signal)
  for (const { pid, group, session = 0 } of processes())
    if (targets.includes(session) && !targets.includes(group)) signalTo(pid, signal)
}

/** Whether the process is in our control group, whose members systemd signals together. True without control groups. */
export function sharesControlGroup(pid: number): boolean {
  const read = (id: string): string | undefined => {
    try {
      return readFileSync(`/proc/${id}/cgroup`, 'utf8')
    } catch {
      return undefined
    }
  }
  return isOuterProc() || read(String(pid)) === read('self')
}

/** Whether the process exists and is not a zombie. */
export function isAlive(id: number): boolean {
  return processes().some(({ pid, isDead }) => pid === id && !isDead)
}

/** Whether anybody of these still works. In a container nobody may fetch the dead, who stay where they were. */
export function isAnyAlive(id: number): boolean {
  const members = membersOf(id)
  // Some systems show nobody the processes of others, as those of `sudo` are.
  return members.length === 0 ? signalGroup(id, 0) : members.some(({ isDead }) => !isDead)
}

/** Whoever signals 0 or 1 means its own group, or everybody. No command of ours has such a number. */
function isSafeTarget(id: number): boolean {
  return Number.isSafeInteger(id) && id > 1
}

function signalTo(target: number, signal: NodeJS.Signals | 0): boolean {
  if (!isSafeTarget(Math.abs(target))) return false
  try {
    return process.kill(target, signal)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

function membersOf(id: number): readonly ProcessInfo[] {
  return isSafeTarget(id) ? processes().filter(({ group, session }) => group === id || session === id) : []
}

function processes(): readonly ProcessInfo[] {
  try {
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
    if (pids.length > 0) return pids.flatMap(isOuterProc() ? fromOuterProc : fromProc)
  } catch {
    // Not every system has this folder, and it may be empty.
  }
  // Each with an option of its own: what follows `=` is the title of a column.
  const columns = ['pid', 'pgid', 'stat'].flatMap((column) => ['-o', `${column}=`])
  const { stdout } = spawnSync('ps', ['-A', ...columns], { encoding: 'utf8' })
  return ((stdout as string | null) ?? '')
    .trim()
    .split('\n')
    .map((line) => {
      const [pid, group, state = ''] = line.trim().split(/\s+/)
      return { pid: Number(pid), group: Number(group), session: undefined, isDead: isDead(state) }
    })
}

function fromProc(pid: string): readonly ProcessInfo[] {
  const [state, , group, session] = statOf(pid)
  if (state === undefined) return []
  return [{ pid: Number(pid), group: Number(group), session: Number(session), isDead: isDead(state) }]
}

/** Whether /proc belongs to an outer PID namespace, where processes have other ids. */
function isOuterProc(): boolean {
  try {
    return readlinkSync('/proc/self') !== String(process.pid)
  } catch {
    return false
  }
}

/** Reads the ids that a process has in our namespace, which `status` lists last. Skips other namespaces. */
function fromOuterProc(pid: string): readonly ProcessInfo[] {
  try {
    if (readlinkSync(`/proc/${pid}/ns/pid`) !== readlinkSync('/proc/self/ns/pid')) return []
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    const id = (field: string): number => Number(new RegExp(`^${field}:.*\\t(\\d+)$`, 'm').exec(status)?.[1])
    const state = /^State:\s*(\S)/m.exec(status)?.[1] ?? ''
    return [{ pid: id('NSpid'), group: id('NSpgid'), session: id('NSsid'), isDead: isDead(state) }]
  } catch {
    return []
  }
}

/** The index of the start time in the result of `statOf`. */
const START_TIME = 19

function startTimeOf(pid: number): string | undefined {
  return isOuterProc() ? undefined : statOf(pid)[START_TIME]
}

/** What Linux tells of a process, from its state on; empty: it has ended, or this is another system. */
function statOf(pid: number | string): readonly string[] {
  try {
    // After the program's name in brackets, which may hold anything.
    return (
      readFileSync(`/proc/${String(pid)}/stat`, 'utf8')
        .split(') ')
        .at(-1)
        ?.split(' ') ?? []
    )
  } catch {
    return []
  }
}

function isDead(state: string): boolean {
  return /^[ZX]/.test(state)
}
