import { diagnose, type WakeupEvent } from '../../diagnostics.js'
import type { Engine, Hint, Topic } from '../../engine/engine.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { sleep, Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'
import type { HeldLease } from '../hold/lease.js'
import { typeOf, type Target } from '../targets/target.js'
import { Listening } from './wakeup-subscription.js'
import type { Busy, LockCall, PreviousHolder } from './lock-call.js'
import { CAP_MS, LookPlan } from './poll-schedule.js'
import { MissedRelease, type SeenHolder } from './missed-release.js'
import { Outage, type FailedAttempt, type Turn } from './outage.js'
import { Reserver, type Claimant } from './reserver.js'
import { LocalTurns, Yielding } from './hand-off-fairness.js'

type Cause = WakeupEvent['cause']

/** What a queue works with. */
export interface LockQueueSetting {
  readonly runtime: CallRuntime
  readonly messages: Pick<Engine, 'subscribe' | 'audience'>
  /** The topic on which releases are published; undefined if they are not. */
  readonly topic: Topic | undefined
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that want one lock. Only the head talks to the engine. The queue owns the state
 * of the lock, the subscription and any outage, so the next head continues where the last one stopped.
 *
 *        ┌─────── pause ◀──not served──┐
 *        ▼                             │
 *     must ask ──────────────────▶ asking ──granted──▶ gone; the next head sleeps until that lease ends
 *        ▲                             │
 *        │                            busy
 *        │                             ▼
 *        └──message, end of a TTL,── asleep ──another caller gives it its hold──▶ gone
 *           nothing for long, or another caller's place to take
 *
 * A hint that arrives while the head is asking takes effect after the reply. The deadline, the signal and
 * `close()` end a call in any state. Callers behind the head sleep until they become the head.
 */
export class LockQueue {
  readonly target: Target
  readonly #outage: Outage
  readonly #setting: LockQueueSetting
  readonly #listening: Listening
  readonly #plan: LookPlan
  readonly #missed = new MissedRelease()
  #head: LockCall | undefined
  /** The callers behind the head. Created on first use. */
  #rest: Set<LockCall> | undefined
  readonly #behind: Sleepers<LockCall, Turn>
  #mustAsk = true
  #asking = false
  /** Wakes the head, which resumes in {@link LockQueue.sleep}. Undefined while the head is awake. */
  #wake: ((cause: Cause) => void) | undefined
  /** The cause of a wake-up that arrived while the head was awake. */
  #unheeded: Cause | undefined
  /** The current run of local hand-offs. */
  #localTurns: LocalTurns | undefined
  /** The next grant continues the current run of local turns instead of starting a new one. */
  #passing = false
  /** Lets other processes go first after local turns. Created on first use. */
  #yielding: Yielding | undefined
  /** Reserves the lock for a head that is being overtaken. Created on first use. */
  #reserver: Reserver | undefined
  /** The holder in the last reply; empty if the lock was free but reserved. */
  #lastHolder: string | undefined
  /** Maps each explicit `pollInterval` to the number of callers that set it. */
  #polling: Map<number, number> | undefined
  #warnedOfTtl = false

  constructor(target: Target, setting: LockQueueSetting) {
    const { messages, topic, runtime } = setting
    this.target = target
    this.#outage = new Outage(runtime)
    this.#setting = setting
    this.#behind = new Sleepers(runtime.clock)
    this.#listening = new Listening({
      messages,
      title: target.title,
      topic,
      about: 'releases',
      onHint: (hint) => {
        this.#hear(hint)
      },
    })
    this.#plan = new LookPlan(() => this.#listening.live && !typeOf(target).polls)
  }

  /** How many callers there are. */
  get size(): number {
    return this.#head === undefined ? 0 : 1 + (this.#rest?.size ?? 0)
  }

  /** Whether the head is to ask the engine now. */
  get mustAsk(): boolean {
    return this.#mustAsk
  }

  /** Appends the caller. Returns true if it is the head. */
  join(call: LockCall): boolean {
    const { pollMs } = call.options
    if (pollMs !== undefined) {
      this.#polling ??= new Map()
      this.#polling.set(pollMs, (this.#polling.get(pollMs) ?? 0) + 1)
      if (this.#polling.get(pollMs) === 1) this.#wake?.('poll')
    }
    if (this.#head === undefined) {
      this.#head = call
      return true
    }
    this.#rest ??= new Set()
    this.#rest.add(call)
    return false
  }

  /** Whether the caller is in the queue. */
  has(call: LockCall): boolean {
    return this.#head === call || this.#rest?.has(call) === true
  }

  /** Waits until the caller is the head (`mine`), or its waiting is over. */
  turn(call: LockCall): Promise<Turn | 'timeout' | 'interrupted'> {
    return this.#behind.sleep(call, call.restMs)
  }

  /** Removes the caller. The next caller becomes the head; if there is none, the subscription ends. */
  leave(call: LockCall): void {
    const wasHead = call === this.#head
    if (wasHead) {
      // The unanswered attempt may have consumed a hint, so the next head must ask.
      if (this.#asking) this.#mustAsk = true
      this.#asking = false
    }
    this.#take(call)
    if (wasHead) this.#reserver?.headChanged()
    const next = this.#head
    if (next === undefined) {
      this.#yielding?.end()
      this.#listening.end()
      this.#setting.onEmpty()
    } else this.#behind.wake(next, 'mine')
  }

  /** Removes and wakes all callers behind the head, so that they try concurrently. The head retries too. */
  open(): void {
    for (const call of this.#behind) {
      this.#take(call)
      this.#behind.wake(call, 'mine')
    }
    this.poke()
  }

  /** Makes the head retry, because something has changed in this process. */
  poke(cause: Cause = 'message'): void {
    this.#mustAsk = true
    this.#wake?.(cause)
  }

  /**
   * Marks the start of the head's attempt. Call it before sending, so that a hint arriving meanwhile is kept.
   */
  ask(): void {
    this.#mustAsk = false
    this.#asking = true
    if (this.#unheeded !== undefined) this.#tell(this.#unheeded)
    this.#unheeded = undefined
  }

  /** The engine has answered the head. */
  answered(): void {
    this.#asking = false
    this.#outage.served()
  }

  /** Records a grant to the head. The next head waits for that lease to end instead of asking. */
  granted(leaseMs: number): void {
    this.answered()
    this.#lastHolder = this.#head?.owner
    this.#reserver?.behindReaders(false)
    if (!this.#passing) this.#localTurns = undefined
    this.#passing = false
    this.#mustAsk = false
    this.#plan.answered(this.#setting.runtime.clock.now(), leaseMs)
  }

  /** Records that another owner holds the lock or is ahead of us, and plans the next attempt. */
  busy({ seen, retryPlan }: Busy): void {
    // A lock can be busy without a holder, for example when others are ahead in the engine's queue.
    if (seen !== undefined) this.found(seen)
    this.answered()
    this.#noteHolder(seen)
    const untilMs = retryPlan?.untilMs ?? seen?.ttlMs ?? -1
    this.#plan.answered(this.#setting.runtime.clock.now(), untilMs, retryPlan)
    if (untilMs >= 0 || this.#warnedOfTtl) return
    this.#warnedOfTtl = true
    diagnose(
      this.target.title,
      'no-ttl',
      'The holder has no TTL: if it is dead, only forceRelease() frees the lock',
    )
  }

  /** Checks for a missed release, given the holder that the head saw (undefined if the lock was free). */
  found(seen: SeenHolder | undefined): void {
    const nowMs = this.#setting.runtime.clock.now()
    const { polls, engineQueue, keyspace } = typeOf(this.target)
    // Other lock types do not publish every release to every waiter.
    const comparable = seen === undefined || (keyspace === 'lock' && engineQueue !== true)
    if (comparable && this.#missed.isProven(nowMs, seen?.holder)) this.#listening.checkLink()
    // A pending hint may be newer than this reply.
    if (seen === undefined || !this.#listening.live || this.#mustAsk || polls) this.#missed.forget()
    else this.#missed.expect(seen, nowMs)
  }

  /**
   * Records a grant that had expired on arrival. An immediate retry would too, so the back-off keeps growing.
   */
  tooLate(): void {
    this.#outage.servedInVain()
    this.#reserver?.reset()
  }

  /** An attempt of the head was not served. @throws as {@link Outage.judge} */
  notServed(failed: FailedAttempt): void {
    this.#asking = false
    this.#mustAsk = true
    this.#reserver?.reset()
    this.#outage.judge(failed, () => this.#behind.wakeAll('hopeless', this.#outage.isHopeless))
  }

  /** Called when a call's wait has ended. @throws as {@link Outage.throwLastCause} */
  throwLastCause(call: LockCall): void {
    this.#outage.throwLastCause(call)
  }

  /** Pauses the head before a retry, longer each time. Returns false if its wait has ended. */
  async backOff(call: LockCall): Promise<boolean> {
    this.#mustAsk = true
    // Where a grant was undone, the next attempt has another owner.
    this.#listening.follow(call.owner)
    await this.#pause(call, Math.min(this.#outage.nextPause(), this.#outage.patienceMs(call)))
    return !call.overdue && !call.fired
  }

  /**
   * Sleeps until a hint, the holder's expiry or the next poll. Returns false if the call's wait has ended.
   * The head's loop around it is `lead` in [wait.ts](../acquire/wait.ts).
   */
  async sleep(call: LockCall): Promise<boolean> {
    this.#listening.begin()
    // The lock may have been handed over before the call got here, when there was no sleeper to wake.
    if (this.#mustAsk || call.handedOver !== undefined) return true
    const { pauses, deadlineMs } = call
    // The head polls for the whole queue, so the shortest interval applies.
    const pollMs = this.#polling && Math.min(call.options.pollMs ?? CAP_MS, ...this.#polling.keys())
    const nowMs = this.#setting.runtime.clock.now()
    const look = this.#plan.next(nowMs, { pollMs, pauses })
    const woken = await this.#pause(call, look.atMs - nowMs)
    const looks = woken === 'timeout' && look.atMs < deadlineMs
    this.#plan.looks(looks ? look.cause : undefined)
    if (woken === 'interrupted') return false
    if (woken === 'timeout' && !looks) return !call.overdue
    this.#tell(woken === 'timeout' ? look.cause : woken)
    if (woken !== 'hand-off') this.#mustAsk = true
    return true
  }

  /** The caller to hand an ending hold's lock to; undefined if there is none or other processes go first. */
  nextTurn({ grantedAtMs, roundTripMs }: Hold, isSettled: boolean): LockCall | undefined {
    const next = isSettled ? this.#idleHead : undefined
    const alone = this.#yielding?.alone === true
    const turns = this.#localTurns ?? new LocalTurns(this.size, grantedAtMs, alone)
    if (next !== undefined && turns.take(this.#setting.runtime.clock.now())) {
      this.#localTurns = turns
      return next
    }
    if (this.#localTurns !== undefined) this.#giveWay(roundTripMs)
    return undefined
  }

  /** Hands the lock to the head. */
  give(head: LockCall, lease: HeldLease): void {
    head.receive(lease)
    this.#wake?.('hand-off')
  }

  /** Wakes the head to replace the owner of a releasing holder. */
  pass(head: LockCall, previousHolder: PreviousHolder): void {
    head.follow(previousHolder)
    this.#passing = true
    this.#mustAsk = true
    this.#wake?.('hand-off')
  }

  /** The head, if it is idly waiting and is not a part of another call. */
  get #idleHead(): LockCall | undefined {
    const head = this.#head
    const waits = !this.#asking && !this.#mustAsk && head?.fired === false && !head.overdue
    return waits && head.parent === undefined ? head : undefined
  }

  /** A change of the holder means that the queue was overtaken. */
  #noteHolder(seen: Busy['seen']): void {
    const { runtime } = this.#setting
    const { reserves } = typeOf(this.target)
    if (reserves === undefined || runtime.commands.engine.ordered === true) return
    if (this.#reserver === undefined) {
      const head = (): Claimant | undefined => {
        const call = this.#head
        const single = call !== undefined && call.parent === undefined && call.parts === undefined
        return single ? { startedMs: call.startedMs, permits: reserves.permits } : undefined
      }
      const retry = (): void => {
        this.poke('poll')
      }
      const subscribed = (): boolean => this.#listening.live
      const { name } = this.target
      this.#reserver = new Reserver({ runtime, family: reserves.family, name, head, subscribed, retry })
    }
    const holder = seen?.holder ?? ''
    const before = this.#lastHolder
    this.#lastHolder = holder
    if (before !== undefined && before !== holder) {
      this.#reserver.progressed()
      this.#reserver.overtaken()
    }
    this.#reserver.behindReaders(seen?.readers === true)
  }

  /** Ends the run of local turns and lets other processes go first. */
  #giveWay(roundTripMs: number): void {
    this.#localTurns = undefined
    this.#passing = false
    // An engine that orders its waiters already puts the other processes first.
    if (this.#setting.runtime.commands.engine.ordered === true) return
    this.#yielding ??= new Yielding({
      clock: this.#setting.runtime.clock,
      others: () => this.#listening.others(),
      onOver: () => {
        this.poke()
      },
    })
    this.#yielding.begin(roundTripMs)
  }

  #take(call: LockCall): void {
    // `open` may already have removed the call just as its wait ended.
    if (!this.has(call)) return
    const { pollMs } = call.options
    const others = pollMs === undefined ? 0 : (this.#polling?.get(pollMs) ?? 0) - 1
    if (pollMs !== undefined && others > 0) this.#polling?.set(pollMs, others)
    else if (pollMs !== undefined) this.#polling?.delete(pollMs)
    if (this.#polling?.size === 0) this.#polling = undefined
    if (call !== this.#head) {
      this.#rest?.delete(call)
      return
    }
    const [next] = this.#rest ?? []
    if (next !== undefined) this.#rest?.delete(next)
    this.#head = next
  }

  #hear(hint: Hint): void {
    this.#missed.forget()
    if (hint === 'down') {
      this.#plan.silenced()
      this.#wake?.('poll')
      return
    }
    if (hint === 'resync') this.#yielding?.end()
    else if (this.#yielding?.leaves() === true) return
    this.#mustAsk = true
    this.#plan.heard()
    const cause = hint === 'resync' ? 'resync' : 'message'
    if (this.#wake === undefined) this.#unheeded = cause
    else this.#wake(cause)
  }

  #tell(cause: Cause): void {
    if (this.#head !== undefined) publishWakeup(this.#setting.runtime, this.#head, cause)
  }

  #pause(call: LockCall, ms: number): Promise<Cause | 'timeout' | 'interrupted'> {
    const { clock } = this.#setting.runtime
    return sleep<Cause>(call, {
      clock,
      ms: Math.min(ms, call.restMs),
      wakeable: (wake) => {
        this.#wake = wake
        return () => {
          this.#wake = undefined
        }
      },
    })
  }
}
