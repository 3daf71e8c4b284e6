import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ReleaseOutcome } from 'holdfast'
import { EXIT_CODES, Exit, exitBySignal } from '../exit.js'
import { interruptible } from '../interruptible.js'
import { logIfInteractive } from '../output/print.js'
import { quoted } from '../output/text.js'
import { inheritedDescriptors } from './descriptors.js'
import { takeGuardian } from './guardian-process.js'
import { ownersWith } from './nesting.js'
import { isPidReused, identifyLeader, signalAll, findByOwner } from './processes.js'
import {
  monotonicMs,
  FORWARDED_SIGNALS,
  STOP_SIGNALS,
  TERMINATING_SIGNALS,
  type GuardianMessage,
  type CommandSpec,
  type SupervisorMessage,
} from './protocol.js'
import { isInForeground } from './terminal.js'

/**
 * The part of a lease that `supervise` needs. Lock leases, permit leases and leadership terms all provide
 * these members.
 */
export interface SupervisedLease {
  readonly lock: string
  readonly owner: string
  /**
   * The ids of the held permits, for a semaphore only. The store identifies a semaphore's holders by these
   * ids rather than by `owner`.
   */
  readonly ids?: readonly string[]
  readonly remaining: number
  readonly signal: AbortSignal
  readonly token?: number
  release(): Promise<ReleaseOutcome>
}

/** A command to run, and its time limits. */
export interface SupervisedCommand {
  readonly file: string
  readonly args: readonly string[]
  readonly graceMs: number
  /** The command is ended after this time. */
  readonly maxHoldMs?: number | undefined
}

/** How a supervised command ended. */
export interface CommandOutcome {
  readonly code: number
  /** The lock was lost, or its lease was about to expire, before the command had ended. */
  readonly lost: boolean
  /** The command was ended because of `maxHoldMs`. */
  readonly exceededMaxHold: boolean
  /** Ctrl-C was pressed in the command's terminal. Our own process group did not receive that SIGINT. */
  readonly interrupted: boolean
  /** The signals that the supervisor received and forwarded to the command. */
  readonly forwardedSignals: ReadonlySet<NodeJS.Signals>
}

/**
 * These two constants set how often the supervisor sends the lease's expiry time to the guardian: 20 times
 * per lease duration, and at least once a second. The guardian must learn of a renewal quickly, because it
 * may start terminating the command soon after the renewal was due.
 */
const MAX_REPORT_INTERVAL_MS = 1_000
const REPORT_INTERVAL_RATIO = 1 / 20

/** How long to keep waiting for the release after a signal has arrived. */
const RELEASE_TIMEOUT_MS = 1_000

type GuardianResult = Pick<CommandOutcome, 'code' | 'lost' | 'interrupted'>

/**
 * Runs a command and releases the lock when the command ends. Terminates the command if the lock is lost.
 * @throws Exit if the command cannot be started
 */
export async function supervise(lease: SupervisedLease, command: SupervisedCommand): Promise<CommandOutcome> {
  const forwardedSignals = new Set<NodeJS.Signals>()
  const forwardSignal = (signal: NodeJS.Signals): void => {
    forwardedSignals.add(signal)
    send(guardian, { tell: 'signal', signal })
  }
  // Ctrl-Z can suspend the guardian before it has installed its signal handlers, so resume it.
  const resumeGuardian = (): void => void guardian.kill('SIGCONT')
  // Install the signal handlers before forking the guardian, because a signal from the terminal reaches both
  // the guardian and this process.
  for (const signal of FORWARDED_SIGNALS) process.on(signal, forwardSignal)
  for (const signal of STOP_SIGNALS) process.on(signal, resumeGuardian)
  const foreground = isInForeground()
  const guardian = takeGuardian(foreground)
  try {
    const { lost, ...outcome } = await runWithGuardian(lease, guardian, {
      ...command,
      foreground,
      forwardedSignals,
    })
    const wasLost = lost || lease.signal.aborted
    // Record now whether the lease was still valid when the command ended. If the lease expires later, during
    // the release, the lock does not count as lost.
    const isLeaseValid = lease.remaining > 0
    // Keep handling signals during the release: exiting now would leave the lock held until its lease
    // expires.
    const releaseOutcome = await releaseLease(lease)
    return {
      ...outcome,
      lost: wasLost || (releaseOutcome === 'expired' && !isLeaseValid) || releaseOutcome === 'stolen',
      forwardedSignals,
    }
  } finally {
    for (const signal of FORWARDED_SIGNALS) process.off(signal, forwardSignal)
    for (const signal of STOP_SIGNALS) process.off(signal, resumeGuardian)
  }
}

function send(guardian: ChildProcess, message: SupervisorMessage): void {
  // Ignore send errors. If the guardian process has died, its `exit` event is handled separately.
  if (guardian.connected) guardian.send(message, () => undefined)
}

/**
 * Starts the command through the guardian. Until the command ends, notifies the guardian of each renewal and
 * of a lost lease.
 */
async function runWithGuardian(
  lease: SupervisedLease,
  guardian: ChildProcess,
  command: SupervisedCommand & Pick<CommandSpec, 'foreground'> & Pick<CommandOutcome, 'forwardedSignals'>,
): Promise<Omit<CommandOutcome, 'forwardedSignals'>> {
  const { file, args, graceMs, maxHoldMs, foreground, forwardedSignals } = command
  let renewalTimer: NodeJS.Timeout | undefined
  let maxHoldTimer: NodeJS.Timeout | undefined
  let exceededMaxHold = false
  const readLeaseExpiryMs = (): number => monotonicMs() + lease.remaining
  const endCommand = (): void => {
    send(guardian, { tell: 'end' })
  }
  const reportRenewal = (): void => {
    if (!lease.signal.aborted) send(guardian, { tell: 'until', untilMs: readLeaseExpiryMs() })
  }
  const start = (): GuardianResult | Exit | undefined => {
    const signal = TERMINATING_SIGNALS.find((candidate) => forwardedSignals.has(candidate))
    if (signal !== undefined) return exitBySignal(signal)
    if (lease.signal.aborted) return { code: 0, lost: true, interrupted: false }
    const spec = {
      file,
      args,
      env: buildCommandEnvironment(lease),
      descriptors: inheritedDescriptors(),
      foreground,
      graceMs,
    }
    send(guardian, { tell: 'start', order: { ...spec, untilMs: readLeaseExpiryMs() } })
    renewalTimer = setInterval(
      reportRenewal,
      Math.min(MAX_REPORT_INTERVAL_MS, lease.remaining * REPORT_INTERVAL_RATIO),
    )
    if (maxHoldMs !== undefined)
      maxHoldTimer = setTimeout(() => {
        exceededMaxHold = true
        endCommand()
      }, maxHoldMs)
    return undefined
  }
  lease.signal.addEventListener('abort', endCommand, { once: true })
  try {
    const result = await waitForResult(guardian, lease, start)
    return { ...result, exceededMaxHold }
  } finally {
    clearInterval(renewalTimer)
    clearTimeout(maxHoldTimer)
    lease.signal.removeEventListener('abort', endCommand)
  }
}

/**
 * Releases the lease. If a signal arrives during the release, such as a second Ctrl-C, waits at most another
 * `RELEASE_TIMEOUT_MS` for the release to complete.
 * @throws Exit if a signal arrived
 */
function releaseLease(lease: SupervisedLease): Promise<ReleaseOutcome> {
  return interruptible(async (signal) => {
    const pendingRelease = lease.release()
    const timeout = once(signal, 'abort').then(() => sleep(RELEASE_TIMEOUT_MS, undefined, { ref: false }))
    await Promise.race([pendingRelease, timeout])
    signal.throwIfAborted()
    return pendingRelease
  })
}

function buildCommandEnvironment({
  lock,
  remaining,
  token,
  owner,
  ids = [owner],
}: SupervisedLease): NodeJS.ProcessEnv {
  return {
    ...process.env,
    HOLDFAST_LOCK_NAME: lock,
    HOLDFAST_VALID_UNTIL: String(Math.floor((Date.now() + remaining) / 1_000)),
    // If this lock has no token, `undefined` removes the token inherited from an enclosing lock.
    HOLDFAST_TOKEN: token?.toString(),
    HOLDFAST_OWNERS: ownersWith(ids),
  }
}

/**
 * Calls `start` when the guardian process is ready, and waits for the command to end. `start` returns
 * undefined if it has started the command. If it decides not to start the command, it returns the result that
 * this function resolves with, or the error that this function throws.
 */
async function waitForResult(
  guardian: ChildProcess,
  { lock, owner, ids = [] }: SupervisedLease,
  start: () => GuardianResult | Exit | undefined,
): Promise<GuardianResult> {
  let [leader, lost] = [identifyLeader(0), false]
  let outcome: GuardianResult | Exit | undefined
  const handleMessage = (message: GuardianMessage): void => {
    if (message.tell === 'ready') {
      outcome = start()
      if (outcome !== undefined) guardian.disconnect()
    } else if (message.tell === 'started') leader = identifyLeader(message.group)
    else if (message.tell === 'ending') lost = true
    else if (message.tell === 'lingering')
      logIfInteractive(
        `The command has ended, but left background processes running: ${quoted(lock)} is held until they end`,
      )
    else if (message.tell === 'ended') outcome = { ...message, lost }
    else outcome = new Exit(message.found ? EXIT_CODES.notExecutable : EXIT_CODES.notFound, message.message)
  }
  const resultReceived = new Promise<void>((resolve) => {
    guardian.on('message', (message: GuardianMessage) => {
      handleMessage(message)
      if (outcome !== undefined) resolve()
    })
  })
  // Continue as soon as the result arrives: waiting for the guardian to exit would delay the release.
  await Promise.race([resultReceived, once(guardian, 'exit')])
  // The guardian's last message can arrive after its exit event.
  if (outcome === undefined && guardian.connected) await once(guardian, 'disconnect')
  if (outcome instanceof Exit) throw outcome
  if (outcome !== undefined) return outcome
  // A forwarded signal can kill the guardian only before the guardian has installed its signal handlers. At
  // that point, the command has not been started yet.
  const { signalCode: signal } = guardian
  if (signal !== null && FORWARDED_SIGNALS.includes(signal)) throw exitBySignal(signal)
  // The guardian has died, so kill the command before it outlives the lease. First check the pid: if this
  // process was suspended for a while, the pid may now belong to an unrelated process.
  if (!isPidReused(leader)) signalAll([leader.id], 'SIGKILL')
  // If the guardian process died before reporting the command's process group, the group id is still 0. Find
  // the command's processes by the owner id in their environment instead.
  if (leader.id === 0) signalAll(findByOwner(ids.at(-1) ?? owner), 'SIGKILL')
  throw new Exit(EXIT_CODES.internal, 'The command was killed because its guardian process died')
}
