import { diagnose, type WakeupEvent } from '../../diagnostics.js'
import type { Engine, WakeHint, Topic } from '../../engine/engine.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { sleep, Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'
import type { HeldLease } from '../hold/lease.js'
import { typeOf, type Target } from '../targets/target.js'
import { WakeupSubscription } from './wakeup-subscription.js'
import type { Busy, LockCall, PreviousHolder } from './lock-call.js'
import { DEFAULT_MAX_POLL_MS, PollSchedule } from './poll-schedule.js'
import { MissedReleaseDetector, type ObservedHolder } from './missed-release.js'
import { Outage, type FailedAttempt, type WakeReason } from './outage.js'
import { Reserver, type ReservingWaiter } from './reserver.js'
import { HandOffBudget, HandOffCooldown } from './hand-off-fairness.js'

type WakeupCause = WakeupEvent['cause']

/** The services and callbacks that a {@link LockQueue} needs. */
export interface LockQueueDependencies {
  readonly runtime: CallRuntime
  readonly pubSub: Pick<Engine, 'subscribe' | 'subscriberCount'>
  /** The topic on which releases are published; undefined if they are not. */
  readonly topic: Topic | undefined
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers in this process that wait for one lock. Only the head sends attempts. The queue keeps the
 * lock's last known state, the subscription and any outage, so the next head continues where the last one
 * stopped.
 *
 *          ┌───── back off ◀──failure───┐
 *          ▼                            │
 *     attempt due ──────────────▶ attempt in flight ──granted──▶ leaves; the next head sleeps
 *          ▲                            │
 *          │                           busy
 *          │                            ▼
 *          └──message, expiry, poll── asleep ──lease handed off──▶ leaves
 *             or hand-off by command
 *
 * A wake-up that arrives during an attempt takes effect after the reply. The deadline, the signal and
 * `close()` end a call in any state. Callers behind the head sleep until they become the head.
 */
export class LockQueue {
  readonly target: Target
  readonly #outage: Outage
  readonly #dependencies: LockQueueDependencies
  readonly #subscription: WakeupSubscription
  readonly #schedule: PollSchedule
  readonly #missedReleaseDetector = new MissedReleaseDetector()
  #head: LockCall | undefined
  /** The callers behind the head. Created on first use. */
  #followers: Set<LockCall> | undefined
  readonly #sleepingFollowers: Sleepers<LockCall, WakeReason>
  #attemptDue = true
  #attemptInFlight = false
  /** Wakes the head, which resumes in {@link LockQueue.sleep}. Undefined while the head is awake. */
  #wakeHead: ((cause: WakeupCause) => void) | undefined
  /** The cause of a wake-up that arrived while the head was awake. */
  #pendingWakeup: WakeupCause | undefined
  /** The remaining budget of the current run of local hand-offs. */
  #handOffBudget: HandOffBudget | undefined
  /**
   * Whether the head is about to take the lock from a local holder with a hand-off command. If so, the next
   * grant does not reset the budget of consecutive hand-offs.
   */
  #ownerHandOffPending = false
  /** Lets other processes go first after a run of hand-offs. Created on first use. */
  #cooldown: HandOffCooldown | undefined
  /**
   * Reserves the lock in the store when the first caller keeps losing it to other callers. Created on first
   * use.
   */
  #reserver: Reserver | undefined
  /** The holder in the last reply; empty if the lock was free but reserved. */
  #lastHolder: string | undefined
  /** Maps each explicit `pollInterval` to the number of callers that set it. */
  #pollIntervalCounts: Map<number, number> | undefined
  #hasReportedMissingTtl = false

  constructor(target: Target, dependencies: LockQueueDependencies) {
    const { pubSub, topic, runtime } = dependencies
    this.target = target
    this.#outage = new Outage(runtime)
    this.#dependencies = dependencies
    this.#sleepingFollowers = new Sleepers(runtime.clock)
    this.#subscription = new WakeupSubscription({
      pubSub,
      displayName: target.displayName,
      topic,
      about: 'releases',
      onHint: (hint) => {
        this.#onHint(hint)
      },
    })
    this.#schedule = new PollSchedule(() => this.#subscription.live && !typeOf(target).polls)
  }

  /** The number of callers, including the head. */
  get size(): number {
    return this.#head === undefined ? 0 : 1 + (this.#followers?.size ?? 0)
  }

  /** Whether the head should make an attempt now instead of sleeping. */
  get attemptDue(): boolean {
    return this.#attemptDue
  }

  /** Appends the caller. Returns true if it is the head. */
  join(call: LockCall): boolean {
    const { pollMs } = call.options
    if (pollMs !== undefined) {
      this.#pollIntervalCounts ??= new Map()
      this.#pollIntervalCounts.set(pollMs, (this.#pollIntervalCounts.get(pollMs) ?? 0) + 1)
      if (this.#pollIntervalCounts.get(pollMs) === 1) this.#wakeHead?.('poll')
    }
    if (this.#head === undefined) {
      this.#head = call
      return true
    }
    this.#followers ??= new Set()
    this.#followers.add(call)
    return false
  }

  /** Whether the caller is in the queue. */
  has(call: LockCall): boolean {
    return this.#head === call || this.#followers?.has(call) === true
  }

  /**
   * Sleeps until the caller may make an attempt, or until its wait ends. Resolves to `turn` when the caller
   * has become the head of the queue, or when `wakeAll` has woken it.
   */
  waitForTurn(call: LockCall): Promise<WakeReason | 'timeout' | 'interrupted'> {
    return this.#sleepingFollowers.sleep(call, call.remainingMs)
  }

  /** Removes the caller. The next caller becomes the head; if there is none, the subscription ends. */
  leave(call: LockCall): void {
    const wasHead = call === this.#head
    if (wasHead) {
      // If the head leaves during an attempt, the queue never learns the result. The lock may be free, so the
      // next head must try at once.
      if (this.#attemptInFlight) this.#attemptDue = true
      this.#attemptInFlight = false
    }
    this.#remove(call)
    if (wasHead) this.#reserver?.headChanged()
    const next = this.#head
    if (next === undefined) {
      this.#cooldown?.end()
      this.#subscription.unsubscribe()
      this.#dependencies.onEmpty()
    } else this.#sleepingFollowers.wake(next, 'turn')
  }

  /** Removes and wakes all callers behind the head, so that they try concurrently. The head retries too. */
  wakeAll(): void {
    for (const call of this.#sleepingFollowers) {
      this.#remove(call)
      this.#sleepingFollowers.wake(call, 'turn')
    }
    this.wakeHead()
  }

  /** Makes the head retry, because something has changed in this process. */
  wakeHead(cause: WakeupCause = 'message'): void {
    this.#attemptDue = true
    this.#wakeHead?.(cause)
  }

  /**
   * Marks the start of the head's attempt. Call it before sending, so that a wake-up during the attempt is
   * kept.
   */
  beginAttempt(): void {
    this.#attemptDue = false
    this.#attemptInFlight = true
    if (this.#pendingWakeup !== undefined) this.#publishWakeup(this.#pendingWakeup)
    this.#pendingWakeup = undefined
  }

  /** Records that the engine answered the head's attempt, which ends any outage. */
  recordReply(): void {
    this.#attemptInFlight = false
    this.#outage.recordReply()
  }

  /** Records a grant to the head. The next head sleeps until that lease ends instead of trying at once. */
  recordGrant(leaseMs: number): void {
    this.recordReply()
    this.#lastHolder = this.#head?.owner
    this.#reserver?.setBehindReaders(false)
    if (!this.#ownerHandOffPending) this.#handOffBudget = undefined
    this.#ownerHandOffPending = false
    this.#attemptDue = false
    this.#schedule.recordReply(this.#dependencies.runtime.clock.now(), leaseMs)
  }

  /**
   * Records that another owner holds the lock or is ahead in the engine's queue, and schedules the next
   * attempt.
   */
  recordBusy({ blocker, retryPlan }: Busy): void {
    // A lock can be busy without a holder, for example when others are ahead in the engine's queue.
    if (blocker !== undefined) this.checkForMissedRelease(blocker)
    this.recordReply()
    this.#trackHolder(blocker)
    const expiresInMs = retryPlan?.expiresInMs ?? blocker?.ttlMs ?? -1
    this.#schedule.recordReply(this.#dependencies.runtime.clock.now(), expiresInMs, retryPlan)
    if (expiresInMs >= 0 || this.#hasReportedMissingTtl) return
    this.#hasReportedMissingTtl = true
    diagnose(
      this.target.displayName,
      'no-ttl',
      'The lock is held without a TTL. If its holder has died, only forceRelease() can free it',
    )
  }

  /**
   * Tests the subscriber connection if the reply reveals a release whose message never arrived. `holder` is
   * undefined if the lock was free.
   */
  checkForMissedRelease(holder: ObservedHolder | undefined): void {
    const nowMs = this.#dependencies.runtime.clock.now()
    const { polls, engineQueue, keyspace } = typeOf(this.target)
    // A change of holder proves a missed notification only for plain locks. Fair locks and the other types do
    // not notify every waiter of every release.
    const releaseIsPublished = holder === undefined || (keyspace === 'lock' && engineQueue !== true)
    if (releaseIsPublished && this.#missedReleaseDetector.wasMissed(nowMs, holder?.holder))
      this.#subscription.checkConnection()
    // Expect a notification when this holder releases, but only if a missing one would be meaningful. For
    // example, a wake-up that is already pending may be that notification.
    if (holder === undefined || !this.#subscription.live || this.#attemptDue || polls)
      this.#missedReleaseDetector.reset()
    else this.#missedReleaseDetector.expect(holder, nowMs)
  }

  /**
   * Records that the head's grant had already expired when the reply arrived. The backoff is not reset,
   * because an immediate retry would probably have the same result.
   */
  recordLateGrant(): void {
    this.#outage.endOutage()
    this.#reserver?.reset()
  }

  /**
   * Records that the head's attempt failed with an error.
   * @throws the error, if the call should not retry; see {@link Outage.handleFailure}
   */
  recordFailure(failed: FailedAttempt): void {
    this.#attemptInFlight = false
    this.#attemptDue = true
    this.#reserver?.reset()
    this.#outage.handleFailure(failed, () =>
      this.#sleepingFollowers.wakeAll('give-up', this.#outage.shouldGiveUp),
    )
  }

  /**
   * Throws the reason why a call's wait failed: the abort reason or the last attempt's error. Returns
   * normally if the lock was merely busy.
   */
  throwIfFailed(call: LockCall): void {
    this.#outage.throwIfFailed(call)
  }

  /** Pauses the head before a retry, longer each time. Returns false if its wait has ended. */
  async backOff(call: LockCall): Promise<boolean> {
    this.#attemptDue = true
    // The call has a new owner ID if its grant was undone. Fair locks have one channel per owner ID, so the
    // subscription may have to change.
    this.#subscription.switchOwner(call.owner)
    await this.#pause(call, Math.min(this.#outage.nextBackoffMs(), this.#outage.remainingGraceMs(call)))
    return !call.overdue && !call.fired
  }

  /**
   * Sleeps until a wake-up, the holder's expiry or the next poll. Returns false if the call's wait has ended.
   * Called from `waitAsHead` in [wait.ts](../acquire/wait.ts).
   */
  async sleep(call: LockCall): Promise<boolean> {
    this.#subscription.subscribe()
    // Do not sleep if an attempt is due, or if a local holder has already handed this call a lease.
    if (this.#attemptDue || call.handedOffLease !== undefined) return true
    const { backoff, deadlineMs } = call
    // The head polls for the whole queue, so the shortest interval applies.
    const pollMs =
      this.#pollIntervalCounts &&
      Math.min(call.options.pollMs ?? DEFAULT_MAX_POLL_MS, ...this.#pollIntervalCounts.keys())
    const nowMs = this.#dependencies.runtime.clock.now()
    const nextPoll = this.#schedule.next(nowMs, { pollMs, backoff })
    const wakeReason = await this.#pause(call, nextPoll.atMs - nowMs)
    const pollIsDue = wakeReason === 'timeout' && nextPoll.atMs < deadlineMs
    this.#schedule.recordPoll(pollIsDue ? nextPoll.cause : undefined)
    if (wakeReason === 'interrupted') return false
    if (wakeReason === 'timeout' && !pollIsDue) return !call.overdue
    this.#publishWakeup(wakeReason === 'timeout' ? nextPoll.cause : wakeReason)
    if (wakeReason !== 'hand-off') this.#attemptDue = true
    return true
  }

  /**
   * Returns the caller that should receive the lock when a hold ends, and counts the hand-off against the
   * budget. Returns undefined if no caller is ready or other processes should go first.
   */
  nextHandOffRecipient({ grantedAtMs, roundTripMs }: Hold, safeToHandOff: boolean): LockCall | undefined {
    const next = safeToHandOff ? this.#idleHead : undefined
    const uncontended = this.#cooldown?.uncontended === true
    const budget = this.#handOffBudget ?? new HandOffBudget(this.size, grantedAtMs, uncontended)
    if (next !== undefined && budget.tryConsume(this.#dependencies.runtime.clock.now())) {
      this.#handOffBudget = budget
      return next
    }
    if (this.#handOffBudget !== undefined) this.#beginCooldown(roundTripMs)
    return undefined
  }

  /** Hands a lease to the head without sending a command. */
  handOffLease(head: LockCall, lease: HeldLease): void {
    head.receiveHandOff(lease)
    this.#wakeHead?.('hand-off')
  }

  /** Wakes the head to send the command that replaces the releasing holder's owner with its own. */
  handOffByCommand(head: LockCall, previousHolder: PreviousHolder): void {
    head.setPreviousHolder(previousHolder)
    this.#ownerHandOffPending = true
    this.#attemptDue = true
    this.#wakeHead?.('hand-off')
  }

  /**
   * The head, if it can accept a hand-off: it is asleep, still waiting, and not acquiring a member of a
   * group.
   */
  get #idleHead(): LockCall | undefined {
    const head = this.#head
    const isIdle = !this.#attemptInFlight && !this.#attemptDue && head?.fired === false && !head.overdue
    return isIdle && head.parent === undefined ? head : undefined
  }

  /**
   * Reports the lock's current holder to the `Reserver`, which protects the head from starvation. If the
   * holder has changed, another caller got the lock ahead of this queue.
   */
  #trackHolder(blocker: Busy['blocker']): void {
    const { runtime } = this.#dependencies
    const { reserves } = typeOf(this.target)
    if (reserves === undefined || runtime.commands.engine.ordered === true) return
    if (this.#reserver === undefined) {
      const head = (): ReservingWaiter | undefined => {
        const call = this.#head
        const canReserve = call !== undefined && call.parent === undefined && call.group === undefined
        return canReserve ? { startedMs: call.startedMs, permits: reserves.permits } : undefined
      }
      const retry = (): void => {
        this.wakeHead('poll')
      }
      const subscribed = (): boolean => this.#subscription.live
      const { name } = this.target
      this.#reserver = new Reserver({ runtime, family: reserves.family, name, head, subscribed, retry })
    }
    const holder = blocker?.holder ?? ''
    const previousHolder = this.#lastHolder
    this.#lastHolder = holder
    if (previousHolder !== undefined && previousHolder !== holder) {
      this.#reserver.recordProgress()
      this.#reserver.recordOvertaken()
    }
    this.#reserver.setBehindReaders(blocker?.readers === true)
  }

  /** Ends the run of hand-offs and lets other processes go first. */
  #beginCooldown(roundTripMs: number): void {
    this.#handOffBudget = undefined
    this.#ownerHandOffPending = false
    // An engine that orders its waiters already puts the other processes first.
    if (this.#dependencies.runtime.commands.engine.ordered === true) return
    this.#cooldown ??= new HandOffCooldown({
      clock: this.#dependencies.runtime.clock,
      countOtherSubscribers: () => this.#subscription.countOtherSubscribers(),
      onEnd: () => {
        this.wakeHead()
      },
    })
    this.#cooldown.begin(roundTripMs)
  }

  #remove(call: LockCall): void {
    // `wakeAll` may already have removed the call just as its wait ended.
    if (!this.has(call)) return
    const { pollMs } = call.options
    const remainingCount = pollMs === undefined ? 0 : (this.#pollIntervalCounts?.get(pollMs) ?? 0) - 1
    if (pollMs !== undefined && remainingCount > 0) this.#pollIntervalCounts?.set(pollMs, remainingCount)
    else if (pollMs !== undefined) this.#pollIntervalCounts?.delete(pollMs)
    if (this.#pollIntervalCounts?.size === 0) this.#pollIntervalCounts = undefined
    if (call !== this.#head) {
      this.#followers?.delete(call)
      return
    }
    const [next] = this.#followers ?? []
    if (next !== undefined) this.#followers?.delete(next)
    this.#head = next
  }

  #onHint(hint: WakeHint): void {
    this.#missedReleaseDetector.reset()
    if (hint === 'down') {
      this.#schedule.recordSubscriptionDown()
      this.#wakeHead?.('poll')
      return
    }
    if (hint === 'resync') this.#cooldown?.end()
    else if (this.#cooldown?.skipsRelease() === true) return
    this.#attemptDue = true
    this.#schedule.recordMessage()
    const cause = hint === 'resync' ? 'resync' : 'message'
    if (this.#wakeHead === undefined) this.#pendingWakeup = cause
    else this.#wakeHead(cause)
  }

  #publishWakeup(cause: WakeupCause): void {
    if (this.#head !== undefined) publishWakeup(this.#dependencies.runtime, this.#head, cause)
  }

  #pause(call: LockCall, ms: number): Promise<WakeupCause | 'timeout' | 'interrupted'> {
    const { clock } = this.#dependencies.runtime
    return sleep<WakeupCause>(call, {
      clock,
      ms: Math.min(ms, call.remainingMs),
      wakeable: (wake) => {
        this.#wakeHead = wake
        return () => {
          this.#wakeHead = undefined
        }
      },
    })
  }
}
