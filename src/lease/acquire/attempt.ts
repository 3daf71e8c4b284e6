import { diagnose } from '../../diagnostics.js'
import { ENTOMB_MS } from '../hold/compensation.js'
import { EngineError, newDelivery, type Delivery } from '../../engine/engine.js'
import type { ReplyOf } from '../../engine/operations.js'
import { NotInitialisedError } from '../../errors.js'
import { Busy, type LockCall, type PreviousHolder } from '../waiting/lock-call.js'
import { engineError, maybeApplied } from '../commands/failures.js'
import { makeLease } from '../hold/lease-subtypes.js'
import type { HeldLease } from '../hold/lease.js'
import { busyInLine, noteSilentHead, placeMs } from './engine-queue.js'
import { wrongToken, wrongType } from './holders.js'
import type { LockRuntime } from '../waiting/lock-runtime.js'
import { CAP_MS } from '../waiting/poll-schedule.js'
import { HELD_BACK_MS, waitedMsOf } from '../waiting/reserver.js'
import { typeOf } from '../targets/target.js'
import type { AcquireOperation, PassOperation } from '../targets/lock-type.js'
import { Hold } from '../hold/hold.js'
import { reads } from '../hold/scope.js'

/** This many grants that expired before they arrived mean that the lease time is too short, not bad luck. */
const LATE_GRANTS = 3
/** The lock is free, but reserved for a longer waiter. */
const HELD_BACK = new Busy(undefined, { untilMs: HELD_BACK_MS, floorMs: 5, capMs: CAP_MS })

/**
 * Sends the acquire once. `again` means that a retry may do better: the grant had already expired, the owner
 * had been ended, or a hand-off failed.
 */
export function attempt(runtime: LockRuntime, call: LockCall): Promise<HeldLease | Busy | 'again'> {
  const { clock, commands } = runtime
  const delivery = newDelivery()
  const nowMs = clock.now()
  const wallOffsetMs = clock.wall() - nowMs
  const ttlMs = leaseMsOf(runtime, call)
  const deadlineMs = call.attemptDeadline(commands.timeoutMs, nowMs)
  const previousHolder = call.takePreviousHolder()
  const terms = { leaseMs: ttlMs, waitedMs: waitedMsOf(call, nowMs) }
  const operation = takeover(call, previousHolder, terms) ?? acquireOperation(runtime, call, terms)
  return commands.send(operation, delivery, { deadlineMs, keepAlive: true, interrupt: call }).then(
    (reply) => {
      previousHolder?.settle(reply.outcome === 'granted' ? 'passed' : 'kept')
      return readReply(runtime, call, {
        reply,
        delivery,
        wallOffsetMs,
        ttlMs,
        passed: previousHolder !== undefined,
      })
    },
    (error: unknown) => {
      previousHolder?.settle(outcomeFor(error, delivery))
      if (delivery.sends > 0 && maybeApplied(error)) call.markUnsure()
      if (error instanceof EngineError && error.shortfall !== undefined) giveBack(runtime, call, ttlMs)
      call.attemptFailed(error)
      throw call.fired ? error : engineError(error)
    },
  )
}

interface AttemptTerms {
  readonly leaseMs: number
  readonly waitedMs: number
}

function acquireOperation(
  runtime: LockRuntime,
  call: LockCall,
  { leaseMs, waitedMs }: AttemptTerms,
): AcquireOperation {
  const { target, owner, reader, options } = call
  const type = typeOf(target)
  const line =
    type.engineQueue === true
      ? { waitMs: placeMs(runtime, call), join: options.waitTimeMs > 0, placed: call.queued }
      : undefined
  const rereads = reader !== undefined && reads(call.from, target)
  return type.acquire(target, owner, {
    count: 1,
    leaseMs,
    line,
    writer: reader?.writer,
    reads: rereads && runtime.commands.engine.ordered === true,
    waitedMs: rereads ? undefined : waitedMs,
  })
}

/** The operation that replaces the previous holder's owner in a local hand-off. */
function takeover(
  call: LockCall,
  previousHolder: PreviousHolder | undefined,
  terms: AttemptTerms,
): PassOperation | undefined {
  if (previousHolder === undefined) return undefined
  const { target, owner } = call
  return typeOf(target).pass?.(target, previousHolder.owner, { owner, ...terms })
}

/** The outcome to report to the previous holder when the hand-off command fails. */
function outcomeFor(error: unknown, delivery: Delivery): 'passed' | 'kept' | 'unsure' {
  if (error instanceof EngineError && error.shortfall !== undefined) return 'passed'
  return delivery.sends > 0 && maybeApplied(error) ? 'unsure' : 'kept'
}

/** Undoes a grant that is unreliable or may have gone unnoticed. The next attempt uses a new owner. */
function giveBack(runtime: LockRuntime, call: LockCall, leaseMs: number): void {
  undo(runtime, call, { leaseMs, sure: false })
  replaceOwner(runtime, call)
}

interface Answer {
  readonly reply: ReplyOf<AcquireOperation | PassOperation>
  readonly delivery: Delivery
  readonly wallOffsetMs: number
  readonly ttlMs: number
  /** The attempt was a local hand-off. */
  readonly passed: boolean
}

function readReply(runtime: LockRuntime, call: LockCall, answer: Answer): HeldLease | Busy | 'again' {
  const { reply, delivery, wallOffsetMs, ttlMs } = answer
  call.attemptAnswered()
  switch (reply.outcome) {
    case 'granted': {
      if ('left' in reply) {
        const { left, total, ttlMs: nextMs } = reply
        call.counted({ free: left, total, nextMs: left > 0 ? undefined : nextMs })
      }
      // Unless every attempt was sent once and answered, a copy may still be in flight.
      const once = delivery.once && !call.unsure
      const lease = leaseOfGrant(runtime, call, {
        sentAtMs: delivery.firstSentAtMs,
        wallOffsetMs,
        ttlMs,
        givenMs: reply.givenMs,
        once,
        token: tokenOf(reply),
        transferable: isTransferable(runtime, call, answer.passed),
      })
      if (lease === 'again') refuseTooShort(call, runtime.clock.now() - delivery.firstSentAtMs)
      return lease
    }
    case 'busy':
      // Another copy of the attempt may still be on its way over an old link.
      if (!delivery.once) call.markUnsure()
      if ('holder' in reply) return new Busy(reply.holder === '' ? undefined : reply)
      call.counted({ free: reply.available, total: reply.total, nextMs: reply.ttlMs })
      // Permits taken by an older copy would go unnoticed, because only the head of the queue retries.
      if (call.unsure) giveBack(runtime, call, ttlMs)
      return new Busy(undefined)
    case 'reserved':
      return heldBack(runtime, call, answer)
    case 'queued':
      if (!delivery.once) call.markUnsure()
      call.enqueued()
      if (typeOf(call.target).engineQueue === true) noteSilentHead(runtime, call, reply)
      return busyInLine(reply, call, placeMs(runtime, call))
    case 'gone':
    case 'taken':
      // The previous holder had already lost the lock, so this call now competes like any other.
      return 'again'
    case 'foreign':
      throw wrongType(call.target, reply)
    case 'uninitialised':
      throw new NotInitialisedError(call.target.title)
    case 'badToken':
      throw wrongToken(call.target, reply.key)
    default:
      // Only an owner that was ended before is refused; the next attempt has a new one.
      replaceOwner(runtime, call)
      return 'again'
  }
}

function isTransferable({ settings, queues }: LockRuntime, call: LockCall, passed: boolean): boolean {
  // The parts of one call share their owner, so it cannot be handed to another caller.
  if (!settings.handOff || call.parent !== undefined) return false
  // A run of hand-offs ends with its queue. Otherwise two callers could start a new run with each turn, and
  // waiters in other processes would never see a release.
  return !passed || (queues.find(call.target)?.size ?? 0) > 1
}

function heldBack(runtime: LockRuntime, call: LockCall, { delivery, ttlMs }: Answer): Busy {
  if (!delivery.once) call.markUnsure()
  if (typeOf(call.target).shared === undefined) return HELD_BACK
  call.counted({ free: 0, total: call.permitCount?.total, nextMs: HELD_BACK_MS })
  if (call.unsure) giveBack(runtime, call, ttlMs)
  return HELD_BACK
}

/**
 * Fails the call if its lease time keeps running out before the grant arrives. Retrying will not help: most
 * likely the caller meant seconds.
 */
export function refuseTooShort(call: LockCall, answeredMs: number, atMost: number = LATE_GRANTS): void {
  const { leaseMs } = call.options
  if (leaseMs === undefined || call.countLateGrant() < atMost) return
  const message =
    `it was granted, but its leaseTime of ${String(leaseMs)} ms was over when the answer came, after ` +
    `${answeredMs.toFixed(0)} ms; times are in milliseconds`
  throw new EngineError(message, { kind: 'refused', outcome: 'unknown' })
}

/** The fencing token of a grant; 0: it has none. */
export function tokenOf(
  reply: Extract<ReplyOf<AcquireOperation | PassOperation>, { readonly outcome: 'granted' }>,
): number {
  return 'token' in reply ? reply.token : 0
}

/** A granted attempt. */
export interface Grant {
  readonly sentAtMs: number
  readonly wallOffsetMs: number
  readonly ttlMs: number
  /** The TTL that the engine granted instead; undefined if it granted the requested one. */
  readonly givenMs?: number | undefined
  readonly once: boolean
  readonly token: number
  /** Another caller of this process may take the owner over. */
  readonly transferable?: boolean | undefined
}

/** Creates the lease for a grant. A grant that has expired or is in doubt is undone instead. */
export function leaseOfGrant(runtime: LockRuntime, call: LockCall, grant: Grant): HeldLease | 'again' {
  const { clock, settings, watchdog } = runtime
  const { target, owner, options } = call
  const nowMs = clock.now()
  const wallOffsetMs = clock.wall() - nowMs
  const hold = new Hold({
    target,
    atMs: nowMs,
    owner,
    once: grant.once,
    transferable: grant.transferable === true && typeOf(target).pass !== undefined,
    engine: runtime.commands.engine.name,
    clock,
    drift: settings.clockDrift,
    trustMs: Math.min(
      typeOf(target).reading === true ? settings.lockWatchdogTimeout : Infinity,
      runtime.commands.engine.trustMs ?? Infinity,
    ),
    proof: grant,
    onEnd: watchdog.forget,
  })
  if (hold.isDoubtful(wallOffsetMs) || nowMs >= hold.deadlineMs) {
    undo(runtime, call, { leaseMs: grant.ttlMs, sure: false })
    replaceOwner(runtime, call)
    return 'again'
  }
  hold.tokenGiven(grant.token)
  // From here on the lease is responsible for the owner.
  call.settled()
  const watched = options.leaseMs === undefined
  return makeLease(runtime, { target, hold, watched, maxHoldMs: options.maxHoldMs, atMs: nowMs })
}

/** Gives the call a new owner, because the old one has been or will be released. */
export function replaceOwner(runtime: LockRuntime, call: LockCall): void {
  call.become(typeOf(call.target).shared?.newOwner(call.owner) ?? runtime.newOwner())
}

/** The TTL that a grant of this call has. */
export function leaseMsOf(runtime: LockRuntime, call: LockCall): number {
  return call.options.leaseMs ?? runtime.settings.lockWatchdogTimeout
}

/**
 * Undoes in the background whatever the attempts of the call's owner left in the engine. `sure` means that
 * all were answered, so no tombstone is needed against late copies.
 */
export function undo(
  runtime: LockRuntime,
  call: LockCall,
  { leaseMs, sure }: { readonly leaseMs: number; readonly sure: boolean },
): void {
  const { target, owner } = call
  const waitMs = placeMs(runtime, call)
  const entombMs = sure ? 0 : ENTOMB_MS
  const type = typeOf(target)
  // On engines that queue waiters for every lock, a release also gives up the place.
  const leave = call.queued ? type.release(target, owner, { keepMs: 0, entombMs }) : undefined
  const operation = type.abandon?.(target, owner, { waitMs, entombMs }) ?? leave
  if (operation === undefined) {
    runtime.compensations.acquire(target, owner, leaseMs)
    return
  }
  if (call.unsure)
    diagnose(target.title, 'compensating', `The acquire of ${owner} has an unknown outcome and is undone`)
  runtime.compensations.abandon(operation, leaseMs + waitMs + ENTOMB_MS)
}
