import type { WakeupEvent } from '../../diagnostics.js'
import { abandon, newDelivery, type Delivery } from '../../engine/delivery.js'
import type { Subscription, WakeNotification } from '../../engine/engine.js'
import { QUEUE_TTL_MS } from '../../engine/model/queue.js'
import type { QueuePlaceReply, QueueUpdate } from '../../engine/operations.js'
import type { Timer } from '../../util/clock.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { BRISK_ROUND_TRIPS, isBrisk, MIN_CROWD, recordTurn } from './brisk-locks.js'
import { BUSY_BEHIND, type Busy, type LockCall } from './lock-call.js'
import type { WakeupSubscription } from './wakeup-subscription.js'

/** A shorter wait is not worth two more commands. The queue goes by the time waited, so the delay costs no place. */
const JOIN_AFTER_MS = 5
/** A waiter that has found no way into the queue in this time ignores it. */
const MAX_OUTSIDE_MS = 500
/** A call ignores the queue for the second half of its wait, but for no longer than this. */
const MAX_LAST_STRETCH_MS = 250
/** The share of turns in which the first waiter stands back for two round trips, so that clients outside the queue can win. */
const OPEN_TURN_SHARE = 1 / 16
const MIN_STALL_MS = 250
const MAX_STALL_MS = 900
const JOIN_RETRY_MS = 5_000
const LEAVE_RETRY_MS = 1_000

/**
 * How long a waiter gives those ahead of it to act. Skipping a dead waiter takes twice this time. The time grows with
 * the place, so that the nearest live waiter goes first, and only a few check during a hold.
 */
function stallMs(ahead: number): number {
  return MAX_STALL_MS - (MAX_STALL_MS - MIN_STALL_MS) * (4 / (ahead + 3))
}

/** Returns when the call stops yielding to the queue, so that it does not time out on a lock that stays free. */
export function lastStretchAtMs({ deadlineMs, options }: LockCall): number {
  return deadlineMs - Math.min(options.waitTimeMs / 2, MAX_LAST_STRETCH_MS)
}

type State =
  /** `sinceMs` is when another instance first kept the lock from this one. */
  | { readonly kind: 'outside'; readonly sinceMs: number }
  | { readonly kind: 'behind' }
  /** There is a sign that the first waiter has died, and a join is on its way to find out who that is. */
  | { readonly kind: 'doubting'; readonly first?: undefined }
  /** `first` has until `untilMs` to move. */
  | { readonly kind: 'doubting'; readonly first: string; readonly untilMs: number }
  | { readonly kind: 'stalled'; readonly first: string }
  /** `earlyAttempts` is how many more attempts it makes without waiting for a release. */
  | { readonly kind: 'first'; readonly earlyAttempts: number }

const UNREFUSED: State = { kind: 'outside', sinceMs: Infinity }

export interface QueuePlaceConfig {
  readonly runtime: CallRuntime
  readonly family: QueueUpdate['family']
  readonly name: string
  /** The subscription to releases. */
  readonly releases: Pick<WakeupSubscription, 'live' | 'isLate' | 'subscribe'>
  readonly head: () => LockCall | undefined
  /** Returns the earliest {@link lastStretchAtMs} of the local callers. */
  readonly lastStretchAtMs: () => number
  readonly isAttemptInFlight: () => boolean
  /** Makes the first local caller send another attempt. */
  readonly retry: (cause: WakeupEvent['cause']) => void
  /** Called when {@link QueuePlace.mayBeBehind} has changed. `hasMovedUp` is set if its turn has come. */
  readonly onPlaceChanged: (hasMovedUp: boolean) => void
}

/**
 * Applies [the rule for the queue](../../engine/model/queue.ts) for the local callers of one lock. The first waiter
 * races for each release. Those behind it only listen, and try when the releases stop.
 *
 *     outside ──join──▶ behind ──lock free, or too many releases──▶ doubting ──same first waiter──▶ stalled
 *        │               │  ▲                                          │                              │
 *        │             woken└────────────── another first waiter ──────┴──────────────────────────────┘
 *        └──join──▶ first ◀┘
 *
 * A grant leads back to `outside`. A stalled waiter ignores the queue, and skips those ahead when it leaves.
 *
 * On a [brisk lock](./brisk-locks.ts), the releases would wake every process many times for nothing. There a waiter
 * joins at once, and subscribes to them only if its turn is late or its early attempts have failed.
 */
export class QueuePlace {
  readonly #config: QueuePlaceConfig
  #state = UNREFUSED
  /** The waiter's own channel. It is set from the first join until the waiter leaves. */
  #subscription: Subscription | undefined
  #mayHaveEntry = false
  /** The join that is in progress. */
  #joining: Delivery | undefined
  #joinAtMs = Infinity
  #roundTripMs = 0
  #wakeUpCount = 0
  #wokenAtMs = -Infinity
  /** `unsubscribed` is a wait on a brisk lock that has not needed the releases yet. */
  #pace: 'usual' | 'unsubscribed' | 'brisk' = 'usual'
  #isChannelDown = false
  #mostAhead = 0
  /** The waiters ahead at the last join, less the releases since then. */
  #ahead = 0
  #attemptAtMs = Infinity
  /** Whether the lock may have changed since an attempt last found it held. The last stretch then begins with one. */
  #mayBeFree = false
  /** Whether the last attempt found the lock free, and no release has followed. An unsubscribed waiter cannot tell. */
  #seemsIdle = false
  /** Whether the attempt in flight was sent before the waiter knew that it was first. */
  #isAttemptOutdated = false
  #timer: Timer | undefined
  #timerAtMs = Infinity

  constructor(config: QueuePlaceConfig) {
    this.#config = config
  }

  /** Whether the next attempt lets an earlier waiter go first. */
  get yields(): boolean {
    const { runtime, releases, head } = this.#config
    const nowMs = runtime.clock.now()
    const state = this.#state
    if (head()?.usesQueue !== true || nowMs >= this.#config.lastStretchAtMs()) return false
    if (state.kind === 'outside') return nowMs < state.sinceMs + MAX_OUTSIDE_MS && !releases.isLate
    return state.kind !== 'stalled' && this.#getsMessages
  }

  get needsReleases(): boolean {
    return this.#pace !== 'unsubscribed' || !this.yields
  }

  /** Whether another waiter may go first, so that this one must not reserve the lock. */
  get mayBeBehind(): boolean {
    return this.#state.kind !== 'first' && this.yields
  }

  /** Whether a poll is needless, because the next attempt is already planned. */
  get hasPlannedAttempt(): boolean {
    return this.#attemptAtMs < Infinity && this.#isBehind
  }

  /** Whether the attempt did not wait for a release, so that its refusal names a holder that has only just begun. */
  get isAttemptEarly(): boolean {
    return this.#state.kind === 'first' && this.#state.earlyAttempts > 0
  }

  get #getsMessages(): boolean {
    return this.#pace === 'usual' ? this.#config.releases.live : !this.#isChannelDown
  }

  get #isBehind(): boolean {
    return this.#state.kind !== 'outside' && this.mayBeBehind
  }

  recordRefusal(refusal: Busy): void {
    const { blocker, isReserved } = refusal
    this.#mayBeFree = refusal === BUSY_BEHIND
    const { runtime, name, retry } = this.#config
    const nowMs = runtime.clock.now()
    const state = this.#state
    if (state.kind === 'outside') {
      // A local holder may hand the lock off, and otherwise its process has had its turn.
      if (state.sinceMs === Infinity && blocker?.holder.startsWith(runtime.clientId) !== true) {
        this.#state = { kind: 'outside', sinceMs: nowMs }
        this.#pace = isBrisk(runtime, name) ? 'unsubscribed' : 'usual'
        this.#joinAtMs = nowMs + (this.#pace === 'unsubscribed' ? 0 : JOIN_AFTER_MS)
      }
    } else if (state.kind === 'stalled') {
      this.#joinAtMs = nowMs
      // The dead waiter's reservation expires without a message.
      if (isReserved) this.#attemptAtMs = nowMs + MIN_STALL_MS
    } else if (isReserved && this.#isAttemptOutdated) retry('resync')
    else if (isReserved) this.#doubt()
    else if (state.kind === 'first' && state.earlyAttempts > 0) {
      this.#state = { kind: 'first', earlyAttempts: state.earlyAttempts - 1 }
      this.#mayBeFree = true
      if (state.earlyAttempts > 1) retry('poll')
    }
    if (state.kind !== 'outside' && !this.isAttemptEarly) this.#listen()
    this.#isAttemptOutdated = false
    this.#seemsIdle = refusal === BUSY_BEHIND && this.#pace !== 'unsubscribed'
    this.update()
  }

  /** Records the notification of a release. Returns true if the lock is another waiter's to take. */
  skipsRelease(): boolean {
    this.#seemsIdle = false
    if (this.#state.kind === 'outside') return false
    const isBehind = this.#isBehind
    this.#ahead -= 1
    this.#attemptAtMs = isBehind ? this.#afterStallMs() : Infinity
    this.#mayBeFree = isBehind
    // Its turn should have come. The queue may be lost, or others may be passing a dead waiter.
    if (this.#ahead < -1) this.#doubt()
    this.update()
    return isBehind
  }

  /**
   * Reads the place again, because messages may have been missed or the queue has lost entries. Returns true if no
   * attempt is needed before that.
   */
  recordResync(): boolean {
    const { kind } = this.#state
    if (kind !== 'outside') this.#joinAtMs = -Infinity
    this.update()
    return kind === 'outside' && this.#mayBeFree && this.#joinAtMs < Infinity
  }

  /** Gives up the place, because the lock was granted or no caller is left. */
  leave(): void {
    if (this.#state === UNREFUSED) return
    const { runtime, name } = this.#config
    const wasShort = runtime.clock.now() - this.#wokenAtMs <= BRISK_ROUND_TRIPS * this.#roundTripMs
    recordTurn(runtime, name, wasShort && this.#mostAhead >= MIN_CROWD)
    const action = this.#state.kind === 'stalled' || this.#seemsIdle ? 'skip' : 'leave'
    // A join that is sent again, as after NOSCRIPT, could pass the leave and put the entry back.
    if (this.#joining !== undefined) abandon(this.#joining)
    this.#joining = undefined
    if (this.#mayHaveEntry) runtime.compensations.abandon(this.#operation(action), LEAVE_RETRY_MS)
    this.#subscription?.close()
    this.#timer?.cancel()
    this.#subscription = this.#timer = undefined
    this.#isAttemptOutdated = false
    this.#pace = 'usual'
    this.#wokenAtMs = -Infinity
    this.#mostAhead = 0
    this.#state = UNREFUSED
    this.#mayHaveEntry = this.#isChannelDown = this.#mayBeFree = this.#seemsIdle = false
    this.#joinAtMs = this.#attemptAtMs = this.#timerAtMs = Infinity
  }

  /** Does what is due, and sets the timer for the next step. */
  update(): void {
    if (this.#state === UNREFUSED) return
    const { runtime, head, retry } = this.#config
    const nowMs = runtime.clock.now()
    const mayJoin = (): boolean =>
      this.#joining === undefined && this.#getsMessages && head()?.usesQueue === true
    if (nowMs >= this.#joinAtMs && mayJoin()) void this.#join()
    if (nowMs >= this.#attemptAtMs || (this.#hasPutOffAttempt && !this.yields)) {
      this.#attemptAtMs = Infinity
      this.#mayBeFree = false
      retry(this.isAttemptEarly ? 'message' : 'poll')
    }
    const atMs = Math.min(
      this.#attemptAtMs,
      mayJoin() ? this.#joinAtMs : Infinity,
      this.#hasPutOffAttempt ? this.#config.lastStretchAtMs() : Infinity,
    )
    if (atMs >= this.#timerAtMs) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    // While an attempt is planned, the callers may have no timer of their own to keep the process alive.
    this.#timer = runtime.clock.setTimer(this.#onTimer, Math.ceil(atMs - nowMs), true)
  }

  /** A planned attempt replaces the polls, so a lease may expire unseen before it. */
  get #hasPutOffAttempt(): boolean {
    const { kind } = this.#state
    return this.#mayBeFree || (this.#attemptAtMs < Infinity && (kind === 'behind' || kind === 'doubting'))
  }

  readonly #onTimer = (): void => {
    this.#timerAtMs = Infinity
    this.update()
  }

  #listen(): void {
    if (this.#pace !== 'unsubscribed') return
    this.#pace = 'brisk'
    this.#config.releases.subscribe()
  }

  #afterStallMs(): number {
    return this.#config.runtime.clock.now() + stallMs(Math.max(1, this.#ahead))
  }

  /** Asks the store who is first, unless a doubt is already being resolved. */
  #doubt(): void {
    if (this.#state.kind === 'doubting') return
    if (this.#state.kind === 'behind') this.#state = { kind: 'doubting' }
    this.#joinAtMs = -Infinity
  }

  /** Subscribes to the waiter's own channel, and then joins the queue or reads its place. Never rejects. */
  async #join(): Promise<void> {
    const { runtime, family, name } = this.#config
    const { clock, commands, waiterId: waiter } = runtime
    const subscription = (this.#subscription ??= commands.engine.subscribe(
      { family, name, waiter },
      this.#onMessage,
    ))
    const delivery = (this.#joining = newDelivery())
    this.#joinAtMs = clock.now() + QUEUE_TTL_MS / 3
    const isLive = this.#mayHaveEntry || (await subscription.live)
    if (this.#subscription !== subscription) return
    this.#mayHaveEntry = isLive
    const [sentAtMs, wakeUpCount] = [clock.now(), this.#wakeUpCount]
    const options = { deadlineMs: sentAtMs + commands.timeoutMs, keepAlive: false }
    const reply = isLive
      ? await commands.send(this.#operation('join'), delivery, options).catch(() => undefined)
      : undefined
    if (this.#subscription !== subscription) return
    this.#joining = undefined
    this.#roundTripMs = clock.now() - sentAtMs
    if (reply?.outcome !== 'joined') this.#recordFailedJoin()
    // A wake-up that has passed the reply is the newer of the two.
    else if (wakeUpCount === this.#wakeUpCount) this.#recordPlace(reply)
    this.update()
  }

  /** Waits as if there were no queue, and tries to join again later. */
  #recordFailedJoin(): void {
    if (!this.#mayHaveEntry) {
      this.#subscription?.close()
      this.#subscription = undefined
    }
    this.#listen()
    this.#state = { kind: 'outside', sinceMs: -Infinity }
    this.#joinAtMs = this.#config.runtime.clock.now() + JOIN_RETRY_MS
  }

  #recordPlace({ ahead, first }: QueuePlaceReply): void {
    const { runtime, isAttemptInFlight, onPlaceChanged, retry } = this.#config
    const state = this.#state
    this.#ahead = ahead
    this.#mostAhead = Math.max(this.#mostAhead, ahead)
    if (ahead === 0) {
      if (state.kind === 'first') return
      const needsAttempt = this.#hasPutOffAttempt
      this.#isAttemptOutdated = isAttemptInFlight()
      this.#becomeFirst(0)
      this.#listen()
      if (needsAttempt) retry('resync')
    } else if (state.kind === 'doubting' && state.first === undefined) {
      this.#joinAtMs = this.#afterStallMs()
      this.#state = { kind: 'doubting', first, untilMs: this.#joinAtMs }
    } else if ('first' in state && (state.first === first || this.#seemsIdle)) {
      // A first waiter that has left without taking the lock gives the next one no more time.
      if (state.kind === 'doubting' && runtime.clock.now() < state.untilMs) this.#joinAtMs = state.untilMs
      else this.#state = { kind: 'stalled', first: state.first }
    } else {
      this.#state = { kind: 'behind' }
      this.#attemptAtMs = Math.min(this.#attemptAtMs, this.#afterStallMs())
      onPlaceChanged(false)
    }
  }

  #becomeFirst(earlyAttempts: number): void {
    const wasBehind = this.#state.kind !== 'outside'
    this.#state = { kind: 'first', earlyAttempts }
    this.#ahead = 0
    this.#attemptAtMs = Infinity
    this.#config.onPlaceChanged(wasBehind)
  }

  /**
   * The previous waiter has just been granted the lock, or has given up. An attempt that waited for the release's
   * notification would leave the lock free for two round trips. On a brisk lock, a few attempts in a row shorten that.
   */
  readonly #onMessage = (notification: WakeNotification): void => {
    this.#isChannelDown = notification === 'down'
    if (notification === 'one') {
      const isOpenTurn = Math.random() < OPEN_TURN_SHARE
      this.#wakeUpCount += 1
      this.#wokenAtMs = this.#config.runtime.clock.now()
      this.#becomeFirst(isOpenTurn || this.#pace === 'usual' ? 1 : BRISK_ROUND_TRIPS - 1)
      // The measured round trip includes any time for which this process was blocked.
      this.#attemptAtMs = this.#wokenAtMs + (isOpenTurn ? Math.min(2 * this.#roundTripMs, MIN_STALL_MS) : 0)
    } else this.#listen()
    this.update()
  }

  #operation(action: QueueUpdate['action']): QueueUpdate {
    const { runtime, family, name, head } = this.#config
    const waitedMs = Math.floor(head()?.waitedMs ?? 0)
    return { op: 'queue.update', family, name, waiter: runtime.waiterId, action, waitedMs }
  }
}
