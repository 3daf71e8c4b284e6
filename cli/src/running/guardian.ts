/**
 * The guardian of one command, in a process of its own. It starts the command and ends all of its processes before the
 * lease expires, even if the supervisor, which renews the lock, is stopped or killed.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOfSignal, CODES } from '../exit.js'
import { Broadcasts } from './broadcasts.js'
import { runInGroup, type Ended, type Started } from './process-group.js'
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
  PASSED_ON,
  STOPS,
  TERMINATING,
  type FromGuardian,
  type Order,
  type ToGuardian,
} from './protocol.js'

/** So long before the end of the lease nothing is to be left: timers may be late. */
const MARGIN_SHARE = 0.2
const LOOK_MS = 100
/** The longer something lasts that the command has left, the rarer the looks for it: each one reads of all processes. */
const LOOK_SHARE = 0.2
const LONGEST_LOOK_MS = 1_000
/** The time that a killed process gets to die. */
const DYING_MS = 1_000
/** Node ends longer timers at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1

/** Ends a command in time: TERM when only the grace period is left, KILL before others can enter. */
class Guard {
  readonly #graceMs: number
  #untilMs: number
  #timer: NodeJS.Timeout | undefined
  #ending = false

  constructor({ graceMs, untilMs }: Pick<Order, 'graceMs' | 'untilMs'>) {
    this.#graceMs = graceMs
    this.#untilMs = untilMs
    this.renewed(untilMs)
  }

  /** The lock lasts longer. What was told to end, ends all the same. */
  renewed(untilMs: number): void {
    if (this.#ending) return
    this.#untilMs = untilMs
    this.#at(untilMs - this.#graceMs, () => {
      tell({ tell: 'ending' })
      this.end()
    })
  }

  /** The command has to end now. */
  end(): void {
    if (this.#ending) return
    this.#ending = true
    signalAll(groups(), 'SIGTERM')
    // One that was stopped hears of it, too.
    signalAll(groups(), 'SIGCONT')
    const nowMs = monotonicMs()
    const lastMs = this.#untilMs - this.#graceMs * MARGIN_SHARE
    // If the lock is lost already, nothing is gained by haste but what the command cannot clean up.
    const killAtMs = lastMs > nowMs ? Math.min(nowMs + this.#graceMs, lastMs) : nowMs + this.#graceMs
    this.#at(killAtMs, this.#kill)
  }

  /** Nothing is left to end, and its number may soon be that of others. */
  stop(): void {
    this.#ending = true
    clearTimeout(this.#timer)
  }

  /** Until nobody is left: one may have been started while the others were told. */
  readonly #kill = (): void => {
    signalAll(groups(), 'SIGKILL')
    this.#at(monotonicMs() + LOOK_MS, this.#kill)
  }

  #at(atMs: number, then: () => void): void {
    clearTimeout(this.#timer)
    const ms = Math.max(0, atMs - monotonicMs())
    const again = (): void => {
      this.#at(atMs, then)
    }
    this.#timer = ms > LONGEST_TIMER_MS ? setTimeout(again, LONGEST_TIMER_MS) : setTimeout(then, ms)
  }
}

/** Whoever is told may have been killed meanwhile, which is heard of a moment later. */
function tell(message: FromGuardian): void {
  if (process.connected) process.send?.(message, undefined, undefined, () => undefined)
}

/** Why a command cannot be started, in the words of shells. */
const WHY: Readonly<Record<string, string>> = { ENOENT: 'not found', EACCES: 'permission denied' }

/** What was told before the command had started. */
const early: ToGuardian[] = []
let guard: Guard | undefined
let group = 0
/** The command's process id, until it ends. */
let commandPid: number | undefined
/** The signals that only the command has received. */
const reloads = new Set<NodeJS.Signals>()
/** Keeps the signals in order while one of them is delayed. */
let forwarding = Promise.resolve()
let state: 'idle' | 'running' | 'finished' = 'idle'
const broadcasts = new Broadcasts()
// Started before the order arrives, so that it does not delay the command.
const killSwitch = new KillSwitch((signal) => {
  broadcasts.record('kill switch', signal)
})

/** The command's process group, and the one that the command may have started itself, as `timeout` and `setsid` do. */
function groups(): readonly number[] {
  return commandPid === undefined || commandPid === group ? [group] : [group, commandPid]
}

async function start(order: Order): Promise<void> {
  state = 'running'
  let ended: Ended
  try {
    ended = await runInGroup(order, (started) => {
      begin(started, order)
    })
  } catch (error) {
    const { code = '', message } = error as NodeJS.ErrnoException
    const why = WHY[code]
    tell({
      tell: 'unstartable',
      found: code !== 'ENOENT',
      message: why === undefined ? message : `${order.file}: ${why}`,
    })
    finish()
    return
  }
  if (ended.code === codeOfSignal('SIGKILL') && (await isCommandOrphaned())) {
    // Its exit code can no longer be known. The supervisor reports this as the death of the guardian.
    signalAll(groups(), 'SIGKILL')
    process.exit(CODES.internal)
  }
  commandPid = undefined
  if (guard !== undefined) killSwitch.arm(groups())
  // A command that dies of the signal was not reloading, so the rest of its group should end too.
  for (const signal of reloads) if (ended.code === codeOfSignal(signal)) signalAll(groups(), signal)
  await allOthers()
  guard?.stop()
  tell({ tell: 'ended', ...ended })
  finish()
}

/** Whether a KILL has hit the command's parent shell but not the command. */
async function isCommandOrphaned(): Promise<boolean> {
  for (let ms = 0; commandPid !== undefined && isAlive(commandPid); ms += LOOK_MS) {
    if (ms >= DYING_MS) return true
    await sleep(LOOK_MS)
  }
  return false
}

function finish(): void {
  state = 'finished'
  killSwitch.close()
  if (process.connected) process.disconnect()
}

function begin(started: Started, order: Order): void {
  group = started.group
  commandPid = started.pid
  killSwitch.arm(groups())
  // This comes first, so that the supervisor can end the command if this process is killed.
  tell({ tell: 'started', group })
  guard = new Guard(order)
  // A signal that was sent before the command existed has not reached it.
  forwarding = broadcasts.reset()
  early.forEach(hear)
  if (!process.connected) guard.end()
}

/** What the command has left in the background is its work, too. */
async function allOthers(): Promise<void> {
  const endedMs = monotonicMs()
  for (let isTold = false; isAnyAlive(group);) {
    const lastedMs = monotonicMs() - endedMs
    if (!isTold && lastedMs > LOOK_MS) {
      tell({ tell: 'lingering' })
      isTold = true
    }
    await sleep(Math.min(Math.max(1, lastedMs * LOOK_SHARE), LONGEST_LOOK_MS))
  }
}

async function forward(signal: NodeJS.Signals): Promise<void> {
  const terminates = TERMINATING.includes(signal)
  // Many programs take a second TERM as the order to stop without cleaning up.
  if (terminates && (await broadcasts.consume(signal)) && sharesControlGroup(commandPid ?? process.pid))
    return
  if (state === 'finished') return
  if (commandPid === undefined) signalAll(groups(), signal)
  else if (terminates) for (const id of groups()) signalGroup(id, signal)
  else {
    reloads.add(signal)
    signalProcess(commandPid, signal)
  }
}

function hear(message: ToGuardian): void {
  if (message.tell === 'start') void start(message.order)
  else if (guard === undefined) early.push(message)
  else if (message.tell === 'until') guard.renewed(message.untilMs)
  else if (message.tell === 'signal') forwarding = forwarding.then(() => forward(message.signal))
  else guard.end()
}

process.on('message', hear)
// The supervisor is gone, so the lock is no longer renewed.
process.once('disconnect', () => {
  if (state === 'idle') finish()
  else guard?.end()
})
// The supervisor forwards these signals to the command. A stopped guardian could not end the command in time.
for (const signal of [...PASSED_ON, ...STOPS, 'SIGTTOU'] as const)
  process.on(signal, () => {
    broadcasts.record('guardian', signal)
  })
tell({ tell: 'ready' })
