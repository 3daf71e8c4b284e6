import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

/** A process as listed by /proc or `ps`. */
interface ProcessInfo {
  readonly pid: number
  readonly group: number
  /** The session id. Undefined if the list comes from `ps`. */
  readonly session: number | undefined
  /** The parent's pid. Undefined unless the list comes from the /proc of this PID namespace. */
  readonly parent?: number
  readonly isDead: boolean
}

/** The leader of a command's process group. */
export interface GroupLeader {
  /** The leader's pid, which is also the group id. */
  readonly id: number
  /** The start time from /proc, in clock ticks. Undefined without /proc, or if the process has ended. */
  readonly startTime: string | undefined
}

/** Records the pid and start time of a process, so that `isPidReused` can detect a later reuse of the pid. */
export function identifyLeader(id: number): GroupLeader {
  return { id, startTime: readStartTime(id) }
}

/**
 * Returns whether the pid of a process group's leader has been reused by an unrelated process. The operating
 * system may reuse the pid once every process in the group has exited.
 */
export function isPidReused({ id, startTime: recordedStartTime }: GroupLeader): boolean {
  const currentStartTime = readStartTime(id)
  return currentStartTime !== undefined && currentStartTime !== recordedStartTime
}

/**
 * Returns the pids of the processes whose `HOLDFAST_OWNERS` variable contains `owner`. Returns an empty list
 * if /proc is missing or belongs to another PID namespace.
 */
export function findByOwner(owner: string): readonly number[] {
  const hasOwner = ({ pid }: ProcessInfo): boolean =>
    readProcFile(pid, 'environ')
      ?.split('\0')
      .some((entry) => entry.startsWith('HOLDFAST_OWNERS=') && entry.endsWith(owner)) === true
  return isProcOfOuterNamespace()
    ? []
    : listProcesses()
        .filter(hasOwner)
        .map(({ pid }) => pid)
}

/** Sends a signal to one process. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  if (isSafeTarget(pid)) sendSignal(pid, signal)
}

/** Sends a signal to a process group. Returns false if the group is empty. */
export function signalGroup(id: number, signal: NodeJS.Signals | 0): boolean {
  return sendSignal(-id, signal)
}

/**
 * Sends a signal once to every process whose group id or session id is in `ids`. Sessions are included
 * because programs such as `timeout` move to a new process group within the same session.
 */
export function signalAll(ids: readonly number[], signal: NodeJS.Signals): void {
  const targets = ids.filter(isSafeTarget)
  for (const id of targets) signalGroup(id, signal)
  for (const { pid, group, session = 0 } of listProcesses())
    if (targets.includes(session) && !targets.includes(group)) sendSignal(pid, signal)
}

/**
 * Returns whether the process is in the same cgroup as this process. systemd signals all members of a cgroup
 * together. Returns true on systems without cgroups.
 */
export function sharesControlGroup(pid: number): boolean {
  return isProcOfOuterNamespace() || readProcFile(pid, 'cgroup') === readProcFile('self', 'cgroup')
}

/** Whether the process exists and is not a zombie. */
export function isAlive(id: number): boolean {
  return listProcesses().some(({ pid, isDead }) => pid === id && !isDead)
}

/**
 * Returns those of the group or session ids that have a live process. Zombies do not count: a container may have no
 * init to reap them.
 */
export function filterAlive(ids: readonly number[]): readonly number[] {
  const processes = listProcesses()
  return ids.filter(isSafeTarget).filter((id) => {
    const members = processes.filter(({ group, session }) => group === id || session === id)
    // Some systems do not list other users' processes, such as those started by `sudo`. If no process is
    // listed, send signal 0 to test whether the group exists.
    return members.length === 0 ? signalGroup(id, 0) : members.some(({ isDead }) => !isDead)
  })
}

/**
 * Returns whether the group or session `id` certainly cannot become empty before the process `pid` ends. That is
 * so if the process is a member, or if a member is blocked on it, directly or through other processes.
 */
export function isAwaitedBy(id: number, pid: number): boolean {
  const { group, session, parent = 0 } = listProcesses().find((candidate) => candidate.pid === pid) ?? {}
  return group === id || session === id || (isBlockedOnOnlyChild(parent) && isAwaitedBy(id, parent))
}

/**
 * Returns the ids of the other process groups that a member of the groups or sessions `ids` is blocked on, as a shell
 * is on `setsid job`. Finds nothing without the /proc of this PID namespace.
 */
export function findAwaitedGroups(ids: readonly number[]): readonly number[] {
  return findGroupsBelow(ids, ({ pid, group, parent = -1 }) => pid === group && isBlockedOnOnlyChild(parent))
}

/**
 * Returns the ids of the other process groups that have a descendant of a member of the groups or sessions `ids`.
 * Finds nothing without the /proc of this PID namespace.
 */
export function findDescendantGroups(ids: readonly number[]): readonly number[] {
  const processes = listProcesses()
  // Such a group is followed through its leader, or is not the command's at all, like that of the user's shell.
  const hasOtherLeader = ({ pid, group }: ProcessInfo): boolean =>
    pid !== group && processes.some((other) => other.pid === group && !other.isDead)
  // A zombie may be what is left of a daemon's double fork, and then still shares the daemon's group.
  return findGroupsBelow(ids, (child) => !child.isDead && !hasOtherLeader(child), processes)
}

function findGroupsBelow(
  ids: readonly number[],
  shouldFollow: (child: ProcessInfo) => boolean,
  processes = listProcesses(),
): readonly number[] {
  const members = new Set(
    processes
      .filter(({ group, session = -1 }) => ids.includes(group) || ids.includes(session))
      .map(({ pid }) => pid),
  )
  const found = processes
    .filter(({ pid, parent = -1 }) => !members.has(pid) && members.has(parent))
    .filter(shouldFollow)
    .map(({ group }) => group)
  return found.length === 0 ? [] : [...found, ...findGroupsBelow([...ids, ...found], shouldFollow, processes)]
}

/**
 * The kernel functions in which a process sleeps until a child ends. Shells and `timeout` also use `sigsuspend`,
 * and init programs such as dumb-init use `sigtimedwait`.
 */
const CHILD_WAIT_PATTERN = /^do_wait|sigsuspend|sigtimedwait/

function isBlockedOnOnlyChild(pid: number): boolean {
  const read = (file: string): string => readFileSync(`/proc/${String(pid)}/${file}`, 'utf8')
  const countSleeps = (): string | undefined => /^voluntary_ctxt_switches:.*/m.exec(read('status'))?.[0]
  try {
    const sleepsBefore = countSleeps()
    const isWaiting = (): boolean => CHILD_WAIT_PATTERN.test(read('wchan'))
    // If the process woke in the meantime, it may have been waiting for another child, which has ended.
    return (
      isWaiting() &&
      listProcesses().filter(({ parent }) => parent === pid).length === 1 &&
      isWaiting() &&
      countSleeps() === sleepsBefore
    )
  } catch {
    return false
  }
}

/**
 * Returns whether it is safe to signal this process or group id. The ids 0 and 1 are unsafe: `kill(0)`
 * signals the caller's own group, and `kill(-1)` signals every process.
 */
function isSafeTarget(id: number): boolean {
  return Number.isSafeInteger(id) && id > 1
}

function sendSignal(target: number, signal: NodeJS.Signals | 0): boolean {
  if (!isSafeTarget(Math.abs(target))) return false
  try {
    return process.kill(target, signal)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

function listProcesses(): readonly ProcessInfo[] {
  try {
    const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
    if (pids.length > 0)
      return pids.flatMap(isProcOfOuterNamespace() ? readFromOuterNamespaceProc : readFromProc)
  } catch {
    // /proc is missing, so fall back to `ps`.
  }
  // Each column needs its own `-o`, because everything after `=` is taken as the column heading.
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

function readFromProc(pid: string): readonly ProcessInfo[] {
  const [state, parent, group, session] = readStatFields(pid)
  if (state === undefined) return []
  return [
    {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: Number(session),
      isDead: isDead(state),
    },
  ]
}

/** Whether /proc belongs to an outer PID namespace, where processes have other ids. */
function isProcOfOuterNamespace(): boolean {
  try {
    return readlinkSync('/proc/self') !== String(process.pid)
  } catch {
    return false
  }
}

/**
 * Reads a process's pid, group id and session id when /proc belongs to an outer PID namespace.
 * /proc/PID/status lists each id once per namespace, and the last value applies to our namespace. Returns an
 * empty list if the process is in a different namespace.
 */
function readFromOuterNamespaceProc(pid: string): readonly ProcessInfo[] {
  try {
    if (readlinkSync(`/proc/${pid}/ns/pid`) !== readlinkSync('/proc/self/ns/pid')) return []
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    const readId = (field: string): number =>
      Number(new RegExp(`^${field}:.*\\t(\\d+)$`, 'm').exec(status)?.[1])
    const state = /^State:\s*(\S)/m.exec(status)?.[1] ?? ''
    return [
      { pid: readId('NSpid'), group: readId('NSpgid'), session: readId('NSsid'), isDead: isDead(state) },
    ]
  } catch {
    return []
  }
}

/** The index of the process's start time among the fields that `readStatFields` returns. */
const START_TIME_INDEX = 19

function readStartTime(pid: number): string | undefined {
  return isProcOfOuterNamespace() ? undefined : readStatFields(pid)[START_TIME_INDEX]
}

/** The fields of /proc/PID/stat, starting with the state. Empty if the process has ended or there is no /proc. */
function readStatFields(pid: number | string): readonly string[] {
  // Skip the program name, which is in parentheses and may contain any character.
  return readProcFile(pid, 'stat')?.split(') ').at(-1)?.split(' ') ?? []
}

function readProcFile(pid: number | string, file: string): string | undefined {
  try {
    return readFileSync(`/proc/${String(pid)}/${file}`, 'utf8')
  } catch {
    return undefined
  }
}

function isDead(state: string): boolean {
  return /^[ZX]/.test(state)
}
