/**
 * The guardian of one command, in a process of its own. It starts the command and ends all of its processes before the
 * lease expires, even if the supervisor, which renews the lock, is stopped or killed.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOfSignal, EXIT_CODES } from '../exit.js'
import { BroadcastDetector } from './broadcasts.js'
import { runInGroup, type CommandExit, type StartedCommand } from './process-group.js'
import { KillSwitch } from './kill-switch.js'
import {
  isAlive,
  isAnyAlive,
  sharesControlGroup,
  signalAll,
  signalGroup,
  signalProcess,
} from './processes.js'
import {
  monotonicMs,
  FORWARDED_SIGNALS,
  STOP_SIGNALS,
  TERMINATING_SIGNALS,
  type GuardianMessage,
  type CommandSpec,
  type SupervisorMessage,
} from './protocol.js'

/** So long before the end of the lease nothing is to be left: timers may be late. */
const KILL_MARGIN_RATIO = 0.2
const POLL_MS = 100
/** The longer something lasts that the command has left, the rarer the looks for it: each one reads of all processes. */
const POLL_BACKOFF_RATIO = 0.2
const MAX_POLL_MS = 1_000
/** The time that a killed process gets to die. */
const KILL_TIMEOUT_MS = 1_000
/** Node ends longer timers at once. */
const MAX_TIMER_MS = 2 ** 31 - 1

/** Ends a command in time: TERM when only the grace period is left, KILL before others can enter. */
class Terminator {
  readonly #graceMs: number
  #validUntilMs: number
  #timer: NodeJS.Timeout | undefined
  #terminating = false

  constructor({ graceMs, untilMs }: Pick<CommandSpec, 'graceMs' | 'untilMs'>) {
    this.#graceMs = graceMs
    this.#validUntilMs = untilMs
    this.extend(untilMs)
  }

  /** The lock lasts longer. What was told to end, ends all the same. */
  extend(untilMs: number): void {
    if (this.#terminating) return
    this.#validUntilMs = untilMs
    this.#schedule(untilMs - this.#graceMs, () => {
      notifySupervisor({ tell: 'ending' })
      this.terminate()
    })
  }

  /** The command has to end now. */
  terminate(): void {
    if (this.#terminating) return
    this.#terminating = true
    signalAll(commandGroups(), 'SIGTERM')
    // One that was stopped hears of it, too.
    signalAll(commandGroups(), 'SIGCONT')
    const nowMs = monotonicMs()
    const latestKillMs = this.#validUntilMs - this.#graceMs * KILL_MARGIN_RATIO
    // If the lock is lost already, nothing is gained by haste but what the command cannot clean up.
    const killAtMs =
      latestKillMs > nowMs ? Math.min(nowMs + this.#graceMs, latestKillMs) : nowMs + this.#graceMs
    this.#schedule(killAtMs, this.#kill)
  }

  /** Nothing is left to end, and its number may soon be that of others. */
  cancel(): void {
    this.#terminating = true
    clearTimeout(this.#timer)
  }

  /** Until nobody is left: one may have been started while the others were told. */
  readonly #kill = (): void => {
    signalAll(commandGroups(), 'SIGKILL')
    this.#schedule(monotonicMs() + POLL_MS, this.#kill)
  }

  #schedule(atMs: number, callback: () => void): void {
    clearTimeout(this.#timer)
    const ms = Math.max(0, atMs - monotonicMs())
    const again = (): void => {
      this.#schedule(atMs, callback)
    }
    this.#timer = ms > MAX_TIMER_MS ? setTimeout(again, MAX_TIMER_MS) : setTimeout(callback, ms)
  }
}

/** Whoever is told may have been killed meanwhile, which is heard of a moment later. */
function notifySupervisor(message: GuardianMessage): void {
  if (process.connected) process.send?.(message, undefined, undefined, () => undefined)
}

/** Why a command cannot be started, in the words of shells. */
const SPAWN_ERROR_TEXT: Readonly<Record<string, string>> = {
  ENOENT: 'not found',
  EACCES: 'permission denied',
}

/** What was told before the command had started. */
const pendingMessages: SupervisorMessage[] = []
let terminator: Terminator | undefined
let group = 0
/** The command's process id, until it ends. */
let commandPid: number | undefined
/** The signals that only the command has received. */
const reloadSignals = new Set<NodeJS.Signals>()
/** Keeps the signals in order while one of them is delayed. */
let forwarding = Promise.resolve()
let state: 'idle' | 'running' | 'finished' = 'idle'
const broadcasts = new BroadcastDetector()
// Started before the order arrives, so that it does not delay the command.
const killSwitch = new KillSwitch((signal) => {
  broadcasts.record('kill switch', signal)
})

/** The command's process group, and the one that the command may have started itself, as `timeout` and `setsid` do. */
function commandGroups(): readonly number[] {
  return commandPid === undefined || commandPid === group ? [group] : [group, commandPid]
}

async function start(order: CommandSpec): Promise<void> {
  state = 'running'
  let ended: CommandExit
  try {
    ended = await runInGroup(order, (started) => {
      onCommandStarted(started, order)
    })
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    const reason = SPAWN_ERROR_TEXT[code]
    notifySupervisor({
      tell: 'unstartable',
      found: code !== 'ENOENT',
      message: reason === undefined ? message : `${order.file}: ${reason}`,
    })
    finish()
    return
  }
  if (ended.code === codeOfSignal('SIGKILL') && (await isCommandOrphaned())) {
    // Its exit code can no longer be known. The supervisor reports this as the death of the guardian.
    signalAll(commandGroups(), 'SIGKILL')
    process.exit(EXIT_CODES.internal)
  }
  commandPid = undefined
  if (terminator !== undefined) killSwitch.arm(commandGroups())
  // A command that dies of the signal was not reloading, so the rest of its group should end too.
  for (const signal of reloadSignals)
    if (ended.code === codeOfSignal(signal)) signalAll(commandGroups(), signal)
  await waitForBackgroundProcesses()
  terminator?.cancel()
  notifySupervisor({ tell: 'ended', ...ended })
  finish()
}

/** Whether a KILL has hit the command's parent shell but not the command. */
async function isCommandOrphaned(): Promise<boolean> {
  for (let ms = 0; commandPid !== undefined && isAlive(commandPid); ms += POLL_MS) {
    if (ms >= KILL_TIMEOUT_MS) return true
    await sleep(POLL_MS)
  }
  return false
}

function finish(): void {
  state = 'finished'
  killSwitch.close()
  if (process.connected) process.disconnect()
}

function onCommandStarted(started: StartedCommand, order: CommandSpec): void {
  group = started.group
  commandPid = started.pid
  killSwitch.arm(commandGroups())
  // This comes first, so that the supervisor can end the command if this process is killed.
  notifySupervisor({ tell: 'started', group })
  terminator = new Terminator(order)
  // A signal that was sent before the command existed has not reached it.
  forwarding = broadcasts.reset()
  pendingMessages.forEach(handleMessage)
  if (!process.connected) terminator.terminate()
}

/** What the command has left in the background is its work, too. */
async function waitForBackgroundProcesses(): Promise<void> {
  const endedMs = monotonicMs()
  for (let isReported = false; isAnyAlive(group);) {
    const elapsedMs = monotonicMs() - endedMs
    if (!isReported && elapsedMs > POLL_MS) {
      notifySupervisor({ tell: 'lingering' })
      isReported = true
    }
    await sleep(Math.min(Math.max(1, elapsedMs * POLL_BACKOFF_RATIO), MAX_POLL_MS))
  }
}

async function forward(signal: NodeJS.Signals): Promise<void> {
  const terminates = TERMINATING_SIGNALS.includes(signal)
  // Many programs take a second TERM as the order to stop without cleaning up.
  if (terminates && (await broadcasts.consume(signal)) && sharesControlGroup(commandPid ?? process.pid))
    return
  if (state === 'finished') return
  if (commandPid === undefined) signalAll(commandGroups(), signal)
  else if (terminates) for (const id of commandGroups()) signalGroup(id, signal)
  else {
    reloadSignals.add(signal)
    signalProcess(commandPid, signal)
  }
}

function handleMessage(message: SupervisorMessage): void {
  if (message.tell === 'start') void start(message.order)
  else if (terminator === undefined) pendingMessages.push(message)
  else if (message.tell === 'until') terminator.extend(message.untilMs)
  else if (message.tell === 'signal') forwarding = forwarding.then(() => forward(message.signal))
  else terminator.terminate()
}

process.on('message', handleMessage)
// The supervisor is gone, so the lock is no longer renewed.
process.once('disconnect', () => {
  if (state === 'idle') finish()
  else terminator?.terminate()
})
// The supervisor forwards these signals to the command. A stopped guardian could not end the command in time.
for (const signal of [...FORWARDED_SIGNALS, ...STOP_SIGNALS, 'SIGTTOU'] as const)
  process.on(signal, () => {
    broadcasts.record('guardian', signal)
  })
notifySupervisor({ tell: 'ready' })
