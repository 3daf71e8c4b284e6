import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ReleaseOutcome } from 'holdfast'
import { CODES, Exit, exitBySignal } from '../exit.js'
import { interruptible } from '../interruptible.js'
import { note } from '../output/print.js'
import { quoted } from '../output/text.js'
import { inheritedDescriptors } from './descriptors.js'
import { takeGuardian } from './guardian-process.js'
import { ownersWith } from './nesting.js'
import { isReplaced, leaderOf, signalAll, startedUnder } from './processes.js'
import {
  monotonicMs,
  PASSED_ON,
  STOPS,
  TERMINATING,
  type FromGuardian,
  type Order,
  type ToGuardian,
} from './protocol.js'
import { isInForeground } from './terminal.js'

/** What the command runs under. */
export interface Held {
  readonly lock: string
  readonly owner: string
  /** The permits, which the store lists in place of their owner. */
  readonly ids?: readonly string[]
  readonly remaining: number
  readonly signal: AbortSignal
  readonly token?: number
  release(): Promise<ReleaseOutcome>
}

/** The command, and how much time it gets to end. */
export interface Command {
  readonly file: string
  readonly args: readonly string[]
  readonly graceMs: number
  /** The command is ended after this time. */
  readonly maxHoldMs?: number | undefined
}

/** What became of the command. */
export interface Outcome {
  readonly code: number
  /** The lock was lost, or its time ran out, before the command had ended. */
  readonly lost: boolean
  /** The command was ended because of `maxHoldMs`. */
  readonly overran: boolean
  /** By Ctrl-C in its terminal, of which others in our process group have heard nothing. */
  readonly interrupted: boolean
  /** What was sent to us for the command. */
  readonly passedOn: ReadonlySet<NodeJS.Signals>
}

/** How often the guardian is told of renewals. The grace period may begin a sixth of a lease after the next one is due. */
const TELL_MS = 1_000
const TELL_SHARE = 1 / 20

/** How long a signal waits for the lock to be given back. */
const GIVE_BACK_MS = 1_000

type Ending = Pick<Outcome, 'code' | 'lost' | 'interrupted'>

/** Runs a command for no longer than the lock is held, then releases the lock. @throws Exit if it cannot be started */
export async function supervise(held: Held, command: Command): Promise<Outcome> {
  const passedOn = new Set<NodeJS.Signals>()
  const pass = (signal: NodeJS.Signals): void => {
    passedOn.add(signal)
    send(guardian, { tell: 'signal', signal })
  }
  // Until the guardian is ready, the terminal can stop it.
  const resume = (): void => void guardian.kill('SIGCONT')
  // Listen before the fork: a signal from the terminal reaches both processes.
  for (const signal of PASSED_ON) process.on(signal, pass)
  for (const signal of STOPS) process.on(signal, resume)
  const foreground = isInForeground()
  const guardian = takeGuardian(foreground)
  try {
    const { lost, ...outcome } = await runUnder(held, guardian, { ...command, foreground, passedOn })
    const wasLost = lost || held.signal.aborted
    // A lease that outlasted the command may still expire before the release is answered.
    const inTime = held.remaining > 0
    // Signals are still handled here: dying now would leave the lock taken until its lease expires.
    const released = await giveBack(held)
    return {
      ...outcome,
      lost: wasLost || (released === 'expired' && !inTime) || released === 'stolen',
      passedOn,
    }
  } finally {
    for (const signal of PASSED_ON) process.off(signal, pass)
    for (const signal of STOPS) process.off(signal, resume)
  }
}

function send(guardian: ChildProcess, message: ToGuardian): void {
  // If the guardian has died, its exit event reports that.
  if (guardian.connected) guardian.send(message, () => undefined)
}

/** Has the guardian start the command, and reports renewals and a loss to it until the command has ended. */
async function runUnder(
  held: Held,
  guardian: ChildProcess,
  command: Command & Pick<Order, 'foreground'> & Pick<Outcome, 'passedOn'>,
): Promise<Omit<Outcome, 'passedOn'>> {
  const { file, args, graceMs, maxHoldMs, foreground, passedOn } = command
  let renewals: NodeJS.Timeout | undefined
  let limit: NodeJS.Timeout | undefined
  let overran = false
  const untilMs = (): number => monotonicMs() + held.remaining
  const end = (): void => {
    send(guardian, { tell: 'end' })
  }
  const reportRenewal = (): void => {
    if (!held.signal.aborted) send(guardian, { tell: 'until', untilMs: untilMs() })
  }
  const start = (): Ending | Exit | undefined => {
    const signal = TERMINATING.find((one) => passedOn.has(one))
    if (signal !== undefined) return exitBySignal(signal)
    if (held.signal.aborted) return { code: 0, lost: true, interrupted: false }
    const order = {
      file,
      args,
      env: environmentOf(held),
      descriptors: inheritedDescriptors(),
      foreground,
      graceMs,
    }
    send(guardian, { tell: 'start', order: { ...order, untilMs: untilMs() } })
    renewals = setInterval(reportRenewal, Math.min(TELL_MS, held.remaining * TELL_SHARE))
    if (maxHoldMs !== undefined)
      limit = setTimeout(() => {
        overran = true
        end()
      }, maxHoldMs)
    return undefined
  }
  held.signal.addEventListener('abort', end, { once: true })
  try {
    const ending = await endOf(guardian, held, start)
    return { ...ending, overran }
  } finally {
    clearInterval(renewals)
    clearTimeout(limit)
    held.signal.removeEventListener('abort', end)
  }
}

/** Ctrl-C is often pressed twice. @throws Exit after a signal */
function giveBack(held: Held): Promise<ReleaseOutcome> {
  return interruptible(async (signal) => {
    const released = held.release()
    const late = once(signal, 'abort').then(() => sleep(GIVE_BACK_MS, undefined, { ref: false }))
    await Promise.race([released, late])
    signal.throwIfAborted()
    return released
  })
}

function environmentOf({ lock, remaining, token, owner, ids = [owner] }: Held): NodeJS.ProcessEnv {
  return {
    ...process.env,
    HOLDFAST_LOCK_NAME: lock,
    HOLDFAST_VALID_UNTIL: String(Math.floor((Date.now() + remaining) / 1_000)),
    // Undefined removes the token of an enclosing lock.
    HOLDFAST_TOKEN: token?.toString(),
    HOLDFAST_OWNERS: ownersWith(ids),
  }
}

/** Calls `start` when the guardian is ready. If that returns a result, the command was not started. */
async function endOf(
  guardian: ChildProcess,
  { lock, owner, ids = [] }: Held,
  start: () => Ending | Exit | undefined,
): Promise<Ending> {
  let [leader, lost] = [leaderOf(0), false]
  let outcome: Ending | Exit | undefined
  const hear = (message: FromGuardian): void => {
    if (message.tell === 'ready') {
      outcome = start()
      if (outcome !== undefined) guardian.disconnect()
    } else if (message.tell === 'started') leader = leaderOf(message.group)
    else if (message.tell === 'ending') lost = true
    else if (message.tell === 'lingering')
      note(`The command has ended, and left others running: ${quoted(lock)} is held until they end, too`)
    else if (message.tell === 'ended') outcome = { ...message, lost }
    else outcome = new Exit(message.found ? CODES.notExecutable : CODES.notFound, message.message)
  }
  const isOver = new Promise<void>((resolve) => {
    guardian.on('message', (message: FromGuardian) => {
      hear(message)
      if (outcome !== undefined) resolve()
    })
  })
  // Others wait for the lock, so nobody waits for the end of the guardian that has told all.
  await Promise.race([isOver, once(guardian, 'exit')])
  // What it has told last may still be on its way.
  if (outcome === undefined && guardian.connected) await once(guardian, 'disconnect')
  if (outcome instanceof Exit) throw outcome
  if (outcome !== undefined) return outcome
  // Of these it dies only before it is ready, so nothing has begun.
  const { signalCode: signal } = guardian
  if (signal !== null && PASSED_ON.includes(signal)) throw exitBySignal(signal)
  // Nobody else can see to it that the command ends in time. If we were stopped, its number may be that of others by now.
  if (!isReplaced(leader)) signalAll([leader.id], 'SIGKILL')
  // The guardian may have died between starting the command and reporting its group.
  if (leader.id === 0) signalAll(startedUnder(ids.at(-1) ?? owner), 'SIGKILL')
  throw new Exit(CODES.internal, `The guardian of the command was killed, so the command was, too`)
}
