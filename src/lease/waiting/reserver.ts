import type { Timer } from '../../util/clock.js'
import { newDelivery, type Topic } from '../../engine/engine.js'
import { ALL_PERMITS, SINGLE_ATTEMPT, type ReservationSet } from '../../engine/operations/reservation.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'

/** An overtaken caller reserves once it has waited this long. */
export const STARVING_MS = 1_000
/** A caller that is held back retries after this time, because the expiry of a reservation sends no message. */
export const HELD_BACK_MS = 500
/** How long a reservation outlives a dead waiter. */
const TTL_MS = 2_000
const REFRESH_MS = 250
/** How often a starving caller asks for a reservation that a longer waiter has. */
const CHALLENGE_MS = 500
/** A caller that has reserved or challenged for this long is behind a long holder, and sends less often. */
const SLOW_AFTER_MS = 5_000
const SLOW_MS = 1_000
/** The object is idle until the caller with the reservation notices a release, so any polling starts fast. */
const FIRST_RETRY_MS = 20
/** How long other callers are first held back if no holder leaves. */
const FIRST_STALL_MS = 1_000
/** The limit for that while the same holders may be there all along. */
const BLIND_STALL_MS = 5_000

/** The `waitedMs` of a call's attempt. */
export function waitedMsOf({ options, parent, startedMs, inheritedWaitMs }: Call, nowMs: number): number {
  if (options.waitTimeMs === 0) return SINGLE_ATTEMPT
  return Math.floor(Math.max(inheritedWaitMs, parent?.waitedMs ?? nowMs - startedMs))
}

/** The first caller of a local queue, and what it needs. */
export interface Claimant {
  readonly startedMs: number
  readonly permits: number
}

/** What a {@link Reserver} works with. */
export interface ReserverSetting {
  readonly runtime: Pick<CallRuntime, 'clock' | 'settings' | 'commands' | 'compensations' | 'newOwner'>
  readonly family: Topic['family']
  readonly name: string
  /** The queue's first caller; undefined if there is none, or if it never reserves. */
  readonly head: () => Claimant | undefined
  /** Whether releases are being announced to the queue. */
  readonly subscribed: () => boolean
  /** Makes the first caller try again. */
  readonly retry: () => void
}

/**
 * Keeps the [reservation](../../engine/model/reservation.ts) for the first caller of one local queue. A caller that
 * was never overtaken sends nothing, unless it is a writer behind readers or has to poll for permits.
 *
 *     idle ──overtaken, and has waited 1 s──▶ challenging ◀──a longer waiter has it──▶ reserved
 *       ▲                                          │                                      │
 *       └───────────────granted, gave up, or an attempt failed────────────────────────────┘
 */
export class Reserver {
  readonly #setting: ReserverSetting
  #id: string | undefined
  #overtakenAtMs = -Infinity
  #behindReaders = false
  /** The last command; undefined while idle. */
  #sent: { readonly operation: ReservationSet; readonly atMs: number; answered: boolean } | undefined
  /** Since when the store has confirmed the reservation as ours. */
  #reservedAtMs: number | undefined
  /** When the first caller began to reserve or challenge. */
  #beganAtMs: number | undefined
  #stalls: Stalls | undefined
  #timer: Timer | undefined
  #timerAtMs = Infinity

  constructor(setting: ReserverSetting) {
    this.#setting = setting
  }

  /** Whether the store currently keeps permits back for the first caller. */
  get keepsPermits(): boolean {
    return this.#reservedAtMs !== undefined && (this.#sent?.operation.permits ?? 0) > 0
  }

  /** Records that another caller was served while the queue waited. */
  overtaken(): void {
    this.#overtakenAtMs = this.#setting.runtime.clock.now()
    // The previous reservation may have just ended, so challenge at once.
    this.#update(this.#reservedAtMs === undefined)
  }

  /** Records whether readers block a writer. It then counts as overtaken, because it cannot see new readers arrive. */
  behindReaders(behind: boolean): void {
    if (behind === this.#behindReaders) return
    this.#behindReaders = behind
    this.#update(false)
  }

  /** Records that a holder has left. For a semaphore, `free` is the number of free permits. */
  progressed(free?: number): void {
    this.#stalls?.progressed(this.#setting.runtime.clock.now(), free)
  }

  /** Called when the queue has another first caller, or none. */
  headChanged(): void {
    this.#stalls = undefined
    this.#beganAtMs = undefined
    this.#update(false)
  }

  /** Ends the reservation after a failed attempt: a caller that cannot take the object must not block others. */
  reset(): void {
    this.#overtakenAtMs = -Infinity
    this.#behindReaders = false
    this.headChanged()
  }

  #update(challenge: boolean): void {
    const head = this.#setting.head()
    if (head === undefined) {
      this.#end()
      this.#stopTimer()
      return
    }
    const nowMs = this.#setting.runtime.clock.now()
    const waitedMs = Math.floor(nowMs - head.startedMs)
    const overtaken = this.#behindReaders || this.#overtakenAtMs >= head.startedMs
    if (overtaken && waitedMs >= STARVING_MS) {
      this.#refresh({ waitedMs, permits: this.#permitsFor(head, nowMs) }, nowMs, challenge)
      return
    }
    this.#end()
    if (overtaken) this.#startTimer(nowMs, STARVING_MS - waitedMs)
  }

  /** While it gives way, a reservation stays in place, so that only a smaller request can use the gap. */
  #permitsFor({ permits }: Claimant, nowMs: number): number {
    const ours = this.#reservedAtMs !== undefined
    if (permits === 1 || (!ours && this.#stalls === undefined)) return permits
    const writes = permits === ALL_PERMITS
    this.#stalls ??= new Stalls(nowMs, this.#setting.runtime.settings.lockWatchdogTimeout, writes)
    this.#stalls.count(nowMs, ours)
    if (!this.#stalls.givesWay(nowMs, this.#overtakenAtMs)) return permits
    // A writer admits readers again, but stays ahead of later writers.
    if (writes) return 1
    return this.#stalls.lends(nowMs) ? -permits : 0
  }

  #refresh(terms: Pick<ReservationSet, 'waitedMs' | 'permits'>, nowMs: number, challenge: boolean): void {
    const sent = this.#sent
    const sinceMs = this.#reservedAtMs
    const intervalMs = this.#intervalMs(nowMs)
    // The longer wait of the previous caller would hold back its own successor.
    const outdated =
      sent === undefined ||
      terms.waitedMs < sent.operation.waitedMs ||
      terms.permits !== sent.operation.permits
    if (outdated || (sent.answered && (challenge || nowMs >= sent.atMs + intervalMs)))
      this.#send(terms, nowMs)
    const dueMs = (this.#sent?.atMs ?? nowMs) + intervalMs - nowMs
    const retryMs = sinceMs === undefined ? Infinity : Math.max(FIRST_RETRY_MS, (nowMs - sinceMs) / 2)
    this.#startTimer(nowMs, Math.min(dueMs > 0 ? dueMs : intervalMs, retryMs))
  }

  #intervalMs(nowMs: number): number {
    this.#beganAtMs ??= nowMs
    if (nowMs - this.#beganAtMs >= SLOW_AFTER_MS) return SLOW_MS
    return this.#reservedAtMs === undefined ? CHALLENGE_MS : REFRESH_MS
  }

  #send(terms: Pick<ReservationSet, 'waitedMs' | 'permits'>, nowMs: number): void {
    const { runtime, family, name } = this.#setting
    const id = (this.#id ??= runtime.newOwner())
    const operation: ReservationSet = { op: 'reservation.set', family, name, id, ...terms, ttlMs: TTL_MS }
    const sent = { operation, atMs: nowMs, answered: false }
    this.#sent = sent
    const settle = (ours: boolean): void => {
      sent.answered = true
      if (this.#sent !== sent || ours === (this.#reservedAtMs !== undefined)) return
      this.#reservedAtMs = ours ? runtime.clock.now() : undefined
      // The stalls are kept: very distant waiters keep replacing each other, and must still give way.
      this.#update(false)
    }
    const deadlineMs = nowMs + runtime.commands.timeoutMs
    runtime.commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false }).then(
      ({ outcome }) => {
        settle(outcome === 'ours')
      },
      // The reservation is advisory, and the caller's own attempts report any outage.
      () => {
        settle(false)
      },
    )
  }

  #end(): void {
    if (this.#sent === undefined) return
    this.#setting.runtime.compensations.abandon({ ...this.#sent.operation, ttlMs: 0 }, TTL_MS)
    this.#sent = undefined
    this.#reservedAtMs = undefined
  }

  /** Keeps a timer that fires earlier, so that a busy queue does not set one for each caller. */
  #startTimer(nowMs: number, ms: number): void {
    if (this.#timerAtMs <= nowMs + ms) return
    this.#stopTimer()
    this.#timerAtMs = nowMs + ms
    this.#timer = this.#setting.runtime.clock.setTimer(this.#onTime, Math.ceil(ms), false)
  }

  #stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#timerAtMs = Infinity
  }

  readonly #onTime = (): void => {
    this.#stopTimer()
    this.#update(false)
    if (this.#reservedAtMs === undefined) return
    const { head, subscribed, retry } = this.#setting
    // Giving way depends on the progress of the holders, which no message shows.
    if (!subscribed() || head()?.permits !== 1) retry()
  }
}

/**
 * Decides when the reservation of a writer or a large request gives way. The remaining holders may be waiting for
 * a caller that is held back, or may just be slow. So it gives way if none leaves within a limit, for just as long,
 * and then doubles the limit.
 *
 *     holding back ──no holder has left──▶ giving way ──the time is over, and overtaken again──▶ holding back
 */
class Stalls {
  readonly #longestMs: number
  #limitMs = FIRST_STALL_MS
  #untilMs: number
  /** When giving way began; undefined while holding back. */
  #stalledAtMs: number | undefined
  #holdingSinceMs: number
  /** Since when another waiter has had the reservation. */
  #displacedAtMs: number | undefined
  #mostFree = 0
  /** Slow holders are known to leave. A count alone does not distinguish them from one long job. */
  #turnover: boolean

  /** `namesHolders`: being overtaken proves that the previous holder has left. */
  constructor(nowMs: number, longestMs: number, namesHolders: boolean) {
    this.#longestMs = Math.max(longestMs, BLIND_STALL_MS)
    this.#turnover = namesHolders
    this.#holdingSinceMs = nowMs
    this.#untilMs = nowMs + FIRST_STALL_MS
  }

  progressed(nowMs: number, free: number | undefined): void {
    if (this.#stalledAtMs !== undefined || this.#displacedAtMs !== undefined) return
    // Without a free permit nobody is held back. Programs that ignore reservations make the number go up and down.
    if (free !== undefined && free > 0 && free <= this.#mostFree) return
    this.#turnover ||= (free ?? 0) > 0 && nowMs - this.#holdingSinceMs > FIRST_STALL_MS
    this.#mostFree = Math.max(this.#mostFree, free ?? 0)
    this.#untilMs = nowMs + this.#limitMs
  }

  /** Stops the clock of holding back while another waiter has the reservation. */
  count(nowMs: number, ours: boolean): void {
    const displacedMs = this.#stalledAtMs === undefined ? nowMs - (this.#displacedAtMs ?? nowMs) : 0
    this.#untilMs += displacedMs
    this.#holdingSinceMs += displacedMs
    this.#displacedAtMs = ours ? undefined : nowMs
  }

  /** Whether smaller requests may reserve. The start of each gap is left to the callers that were held back. */
  lends(nowMs: number): boolean {
    return nowMs >= (this.#stalledAtMs ?? Infinity) + FIRST_STALL_MS
  }

  givesWay(nowMs: number, overtakenAtMs: number): boolean {
    if (nowMs < this.#untilMs) return this.#stalledAtMs !== undefined
    if (this.#stalledAtMs === undefined) this.#stalledAtMs = nowMs
    else if (overtakenAtMs < this.#stalledAtMs) return true
    else {
      this.#stalledAtMs = undefined
      this.#holdingSinceMs = nowMs
      this.#mostFree = 0
      this.#limitMs = Math.min(2 * this.#limitMs, this.#turnover ? this.#longestMs : BLIND_STALL_MS)
    }
    this.#untilMs = nowMs + this.#limitMs
    return this.#stalledAtMs !== undefined
  }
}

/** A granted request, seen from its queue. */
export interface Releasable {
  /** Calls back when the release begins, or the grant is lost. */
  onceOver(listener: () => void): void
}

/**
 * Lets smaller local callers use the permits that their process has reserved, so that a long job does not leave them
 * idle. They go in rounds. Between two rounds the large request is refused while none of them holds permits, so they
 * delay it by at most one hold.
 *
 *     closed ──refused while no member is left──▶ open ──callers are admitted, or the request retries──▶ closed
 */
export class Rounds<W extends { readonly permits: number }> {
  /** The callers of the current round, until they are refused or release. */
  readonly #members = new Map<W, 'trying' | 'holding'>()
  #open = false
  /** No member has tried or released since the large request's attempt began. */
  #steady = true
  /** A round has begun, so the reservation is known to hold back permits. */
  #begun = false

  /** Whether a round may begin. */
  get open(): boolean {
    return this.#open && this.#members.size === 0
  }

  /** Adds a caller to the round. */
  admit(waiter: W): void {
    this.#members.set(waiter, 'trying')
    this.#open = this.#steady = false
    this.#begun = true
  }

  /** Records a grant. Returns whether the caller is a member. */
  granted(waiter: W): boolean {
    if (!this.#members.has(waiter)) return false
    this.#members.set(waiter, 'holding')
    return true
  }

  /** Records the end of an attempt, which ends the membership unless it was granted. */
  stopped(waiter: W): void {
    if (this.#members.get(waiter) === 'trying') this.#members.delete(waiter)
  }

  /** Records that a member's grant is over. Returns whether that ends the round. */
  released(waiter: W): boolean {
    if (!this.#members.delete(waiter)) return false
    this.#steady = false
    return this.#members.size === 0
  }

  /** Records that the large request begins an attempt. */
  retrying(): void {
    this.#open = false
    this.#steady = ![...this.#members.values()].includes('trying')
  }

  /**
   * Records a refusal of the large request. Returns how many permits would be free without the round, or undefined
   * if the reply does not show that. A round that counted as progress would keep the reservation from giving way.
   */
  refused(free: number): number | undefined {
    if (!this.#steady) return undefined
    this.#open = this.#members.size === 0
    const total = [...this.#members.keys()].reduce((sum, { permits }) => sum + permits, free)
    // A lease ends locally a little before the store frees its permits.
    return this.#begun && total < 1 ? undefined : total
  }

  /** Turns the members into ordinary holders, so that one that never releases cannot prevent later rounds. */
  reset(): void {
    if (this.#members.size > 0) this.#steady = false
    this.#members.clear()
    this.#open = this.#begun = false
  }
}
