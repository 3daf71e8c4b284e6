import { diagnose, type WakeupEvent } from '../../diagnostics.js'
import type { Engine, Hint, Topic } from '../../engine/engine.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { sleep, Sleepers } from '../commands/sleep.js'
import type { Hold } from '../hold/hold.js'
import type { HeldLease } from '../hold/lease.js'
import { typeOf, type Target } from '../targets/target.js'
import { Listening } from './listening.js'
import { LocalTurns, type PreviousHolder } from './local-turns.js'
import type { Busy, LockCall } from './lock-call.js'
import { CAP_MS, LookPlan } from './look-plan.js'
import { MissedRelease, type SeenHolder } from './missed-release.js'
import { Outage, type FailedAttempt, type Turn } from './outage.js'
import { Yielding } from './yielding.js'

type Cause = WakeupEvent['cause']

/** What a queue works with. */
export interface LockQueueSetting {
  readonly runtime: Pick<CallRuntime, 'clock' | 'settings' | 'commands'>
  readonly messages: Pick<Engine, 'subscribe' | 'audience'>
  /** Where releases are told; undefined: nowhere. */
  readonly topic: Topic | undefined
  /** The last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that want one lock. Only the head talks to the engine. What is known of the lock, of messages
 * and of the engine belongs to the queue, so that the next head goes on where the last one left.
 *
 *        ┌─────── pause ◀──not served──┐
 *        ▼                             │
 *     must ask ──────────────────▶ asking ──granted──▶ gone; the next head sleeps until that lease ends
 *        ▲                             │
 *        │                            busy
 *        │                             ▼
 *        └──message, end of a TTL,── asleep ──another caller gives it his hold──▶ gone
 *           nothing for long, or another caller's place to take
 *
 * What comes while the head is asking counts after the answer. The deadline, the signal and `close()` end a call in any
 * state. Callers behind the head are asleep until one of them is the next head.
 */
export class LockQueue {
  readonly target: Target
  readonly #outage: Outage
  readonly #setting: LockQueueSetting
  readonly #listening: Listening
  readonly #plan: LookPlan
  readonly #missed = new MissedRelease()
  #head: LockCall | undefined
  /** Those behind the head; made with the first of them. */
  #rest: Set<LockCall> | undefined
  readonly #behind: Sleepers<LockCall, Turn>
  #mustAsk = true
  #asking = false
  /** Wakes the head, which goes on in {@link LockQueue.sleep}; undefined: it does not sleep. */
  #wake: ((cause: Cause) => void) | undefined
  /** Why the head is to ask again, if it was told so while it did not sleep. */
  #unheeded: Cause | undefined
  /** Turns of this process while it has the lock. */
  #localTurns: LocalTurns | undefined
  /** The next grant is one of these turns, and not the first of others. */
  #passing = false
  /** What is left to others; made when there first is something to leave. */
  #yielding: Yielding | undefined
  /** How often somebody is to look, by those that have said so; with how many they are. */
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

  /** Joins the tail. True: the caller is the head. */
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

  /** Whether the caller stands in the queue. */
  has(call: LockCall): boolean {
    return this.#head === call || this.#rest?.has(call) === true
  }

  /** Waits until the caller is the head (`mine`), or its waiting is over. */
  turn(call: LockCall): Promise<Turn | 'timeout' | 'interrupted'> {
    return this.#behind.sleep(call, call.restMs)
  }

  /** Leaves the queue; the next one becomes the head, and the last one takes the subscription along. */
  leave(call: LockCall): void {
    if (call === this.#head) {
      // An attempt without an answer leaves its hint to the next one.
      if (this.#asking) this.#mustAsk = true
      this.#asking = false
    }
    this.#take(call)
    const next = this.#head
    if (next === undefined) {
      this.#yielding?.end()
      this.#listening.end()
      this.#setting.onEmpty()
    } else this.#behind.wake(next, 'mine')
  }

  /** Lets all who wait in line out of it, so that they try at once and not one after the other; the head tries, too. */
  open(): void {
    for (const call of this.#behind) {
      this.#take(call)
      this.#behind.wake(call, 'mine')
    }
    this.poke()
  }

  /** The head is to try again: something has changed in this process. */
  poke(): void {
    this.#mustAsk = true
    this.#wake?.('message')
  }

  /** The head asks the engine now. Said before, not after: a hint that arrives meanwhile must not be lost. */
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

  /** The head was granted the lock: the next one need not ask, but wait for that lease to end. */
  granted(leaseMs: number): void {
    this.answered()
    if (!this.#passing) this.#localTurns = undefined
    this.#passing = false
    this.#mustAsk = false
    this.#plan.answered(this.#setting.runtime.clock.now(), leaseMs)
  }

  /** Somebody else holds the lock, or comes before us. */
  busy({ seen, retryPlan }: Busy): void {
    // It may be busy without a holder, as for those who stand behind others.
    if (seen !== undefined) this.found(seen)
    this.answered()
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

  /** The head has seen who holds the lock; undefined: nobody did. */
  found(seen: SeenHolder | undefined): void {
    const nowMs = this.#setting.runtime.clock.now()
    const { polls, engineQueue, keyspace } = typeOf(this.target)
    // Elsewhere not every release is told to everybody.
    const comparable = seen === undefined || (keyspace === 'lock' && engineQueue !== true)
    if (comparable && this.#missed.isProven(nowMs, seen?.holder)) this.#listening.checkLink()
    // A hint may be younger than the answer.
    if (seen === undefined || !this.#listening.live || this.#mustAsk || polls) this.#missed.forget()
    else this.#missed.expect(seen, nowMs)
  }

  /** A grant had expired when it arrived. The next one would, too, if it were asked for at once. */
  tooLate(): void {
    this.#outage.servedInVain()
  }

  /** An attempt of the head was not served. @throws as {@link Outage.judge} */
  notServed(failed: FailedAttempt): void {
    this.#asking = false
    this.#mustAsk = true
    this.#outage.judge(failed, () => this.#behind.wakeAll('hopeless', this.#outage.isHopeless))
  }

  /** A call's waiting is over. @throws as {@link Outage.throwLastCause} */
  throwLastCause(call: LockCall): void {
    this.#outage.throwLastCause(call)
  }

  /** The head leaves the engine alone for a time, a longer one each time, and asks again. False: its waiting is over. */
  async backOff(call: LockCall): Promise<boolean> {
    this.#mustAsk = true
    // Where a grant was undone, the next attempt has another owner.
    this.#listening.follow(call.owner)
    await this.#pause(call, Math.min(this.#outage.nextPause(), this.#outage.patienceMs(call)))
    return !call.overdue && !call.fired
  }

  /** Sleeps until a hint, the holder's expiry, or the next look. False: the waiting is over. */
  async sleep(call: LockCall): Promise<boolean> {
    this.#listening.begin()
    // It may have been given the lock while it was on its way here, when there was nobody to wake.
    if (this.#mustAsk || call.handedOver !== undefined) return true
    const { pauses, deadlineMs } = call
    // The head looks for all.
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

  /** The next caller for the lock of a holder that ends; undefined: there is none, or other processes have their turn. */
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

  /** Lets the head ask for the place of a holder that ends. */
  pass(head: LockCall, previousHolder: PreviousHolder): void {
    head.follow(previousHolder)
    this.#passing = true
    this.#mustAsk = true
    this.#wake?.('hand-off')
  }

  /** The head, if it only waits and has no reason to do anything else. */
  get #idleHead(): LockCall | undefined {
    const head = this.#head
    const waits = !this.#asking && !this.#mustAsk && head?.fired === false && !head.overdue
    return waits && head.parent === undefined ? head : undefined
  }

  /** The turns of this process are over: others go first. */
  #giveWay(roundTripMs: number): void {
    this.#localTurns = undefined
    this.#passing = false
    // Where they stand in line already, nothing has to be left to them.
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
    // It may have been let out of the line when its waiting ended.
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
