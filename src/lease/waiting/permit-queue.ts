import type { WakeupEvent } from '../../diagnostics.js'
import type { Hint, Topic } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import type { Timer } from '../../clock.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { sleep } from '../commands/sleep.js'
import { maybeApplied } from '../commands/trouble.js'
import { Listening } from './listening.js'
import { LookPlan, shortestPoll, type Look } from './look-plan.js'
import { Outage, type Turn } from './outage.js'
import { Overtaking } from './overtaking.js'

/** So many may try at once while it is not known how many permits are free. */
const BLIND = 64

type Cause = WakeupEvent['cause']

/** One caller in the line. */
export interface Waiter extends Call<ResolvedWaitOptions> {
  readonly permits: number
}

/** How many permits are free, by an answer of the engine. */
export interface Free {
  readonly free: number
  /** How long it is until the next one expires, `Infinity`: none does; undefined: that was not told. */
  readonly nextMs: number | undefined
  /** What was granted, if anything was. */
  readonly grant?: unknown
  /** Calls back when what was granted is given back, or lost. */
  onceOver?(listener: () => void): void
}

/** What a line works with. */
export interface PermitQueueSetting {
  readonly runtime: CallRuntime
  readonly title: string
  readonly topic: Topic
  /** The last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that want permits of one semaphore, in the order of their coming. As long as nobody
 * has to wait, everybody tries at once. Then the first one looks after each hint, and from what the engine
 * answers it is known who else may try: all that fit, together.
 *
 *     comes ──▶ trying ──granted──▶ leaves
 *                 │ ▲
 *            busy ▼ │ looks, or fits
 *                asleep ──deadline, signal──▶ leaves
 */
export class PermitQueue {
  readonly outage: Outage
  readonly #setting: PermitQueueSetting
  readonly #clock: CallRuntime['clock']
  readonly #listening: Listening
  readonly #plan: LookPlan
  /** Everybody, in the order of their coming. */
  readonly #callers = new Set<Waiter>()
  readonly #asleep = new Map<Waiter, (turn: Turn) => void>()
  /** Those who try, and have no answer yet. */
  readonly #trying = new Set<Waiter>()
  /** How many permits those want. */
  #wanted = 0
  /** How many permits are free by the last answer, less those that are being tried for. */
  #free = 0
  /** Those whose last attempt had no answer: they may have permits without knowing it, which others wait for. */
  readonly #unsure = new Set<Waiter>()
  /** Why the first one must look. */
  #due: Cause | 'left' | undefined
  /** Who looks though no message came, while messages would come. */
  #untold: Waiter | undefined
  /** The first one, while others pass it by. */
  #overtaken: { readonly waiter: Waiter; readonly overtaking: Overtaking } | undefined
  #quietUntilMs = 0
  #timer: Timer | undefined

  constructor(setting: PermitQueueSetting) {
    const { runtime, title, topic } = setting
    this.#setting = setting
    this.#clock = runtime.clock
    this.outage = new Outage(runtime)
    this.#listening = new Listening({
      messages: runtime.commands,
      title,
      topic,
      about: 'permits',
      onHint: (hint) => {
        this.#hear(hint)
      },
    })
    this.#plan = new LookPlan(() => this.#listening.live)
  }

  /** Joins the tail. True: the caller may try at once. */
  join(waiter: Waiter): boolean {
    this.#callers.add(waiter)
    const calm = this.#asleep.size === 0 && this.#trying.size < BLIND && this.outage.error === undefined
    if (calm) this.#start(waiter)
    return calm
  }

  /** Sleeps until the caller may try (`mine`), or its waiting is over. */
  turn(waiter: Waiter): Promise<Turn | 'timeout' | 'interrupted'> {
    const turn = sleep<Turn>(waiter, {
      clock: this.#clock,
      ms: waiter.deadlineMs - this.#clock.now(),
      wakeable: (wake) => {
        this.#asleep.set(waiter, wake)
        return () => this.#asleep.delete(waiter)
      },
    })
    this.#listening.begin()
    this.#dispatch()
    return turn
  }

  /** Leaves the line; the last one takes the subscription along. */
  leave(waiter: Waiter): void {
    this.#callers.delete(waiter)
    this.#unsure.delete(waiter)
    if (this.#overtaken?.waiter === waiter) this.#overtaken = undefined
    // An attempt without an answer leaves its hint to the next one.
    if (this.#stop(waiter)) this.#due ??= 'left'
    if (this.#callers.size > 0) {
      this.#dispatch()
      return
    }
    this.#timer?.cancel()
    this.#listening.end()
    this.#setting.onEmpty()
  }

  /** The engine answered; so many permits were free then. */
  answered(waiter: Waiter, answer: Free): void {
    const { free, nextMs, grant } = answer
    this.#stop(waiter)
    this.#noteOvertaking(waiter, answer)
    if (waiter === this.#untold && grant !== undefined) this.#listening.checkLink()
    this.#untold = undefined
    this.outage.served()
    this.#quietUntilMs = 0
    this.#plan.answered(this.#clock.now(), nextMs)
    // Those who still try were not served yet when this was counted.
    this.#free = free - this.#wanted
    // Whoever does not fit into what is left has to learn when more is due.
    if (nextMs === undefined && this.#free > 0 && this.#asleep.size > 0) this.#due ??= 'left'
  }

  /** A grant was over before it arrived: at once, the next one would be too. */
  tooLate(waiter: Waiter): void {
    this.#stop(waiter)
    this.outage.servedInVain()
    this.#due ??= 'left'
    this.#pauseAll()
  }

  /** The engine did not serve an attempt that was begun at `sinceMs`. */
  notServed(waiter: Waiter, error: unknown, sinceMs: number): void {
    if (this.outage.cutShort(waiter, sinceMs)) return
    this.outage.note(error, sinceMs)
    this.#stop(waiter)
    if (maybeApplied(error)) this.#unsure.add(waiter)
    this.#due ??= 'left'
    this.#pauseAll()
    // Each look would cost them one more time-out.
    for (const [other, wake] of [...this.#asleep]) if (this.outage.isHopeless(other)) wake('hopeless')
  }

  /** Nobody tries for a time, a longer one each time. */
  #pauseAll(): void {
    const nowMs = this.#clock.now()
    if (nowMs >= this.#quietUntilMs) this.#quietUntilMs = nowMs + this.outage.nextPause()
  }

  #start(waiter: Waiter): void {
    this.#trying.add(waiter)
    this.#unsure.delete(waiter)
    this.#wanted += waiter.permits
    this.#free -= waiter.permits
    // Whatever the hint told of, this attempt finds.
    this.#due = undefined
  }

  #stop(waiter: Waiter): boolean {
    const tried = this.#trying.delete(waiter)
    if (tried) this.#wanted -= waiter.permits
    return tried
  }

  #wake(waiter: Waiter): void {
    this.#start(waiter)
    this.#asleep.get(waiter)?.('mine')
  }

  #dispatch(): void {
    const nowMs = this.#clock.now()
    if (this.#asleep.size > 0 && nowMs >= this.#quietUntilMs) {
      if (this.#due !== undefined && !this.#headTries()) this.#look(this.#due)
      // Whoever looks first after an outage finds out whether there still is one.
      if (this.outage.error === undefined)
        for (const waiter of this.#unsure) if (this.#asleep.has(waiter)) this.#wake(waiter)
      this.#letIn(nowMs)
    }
    this.#schedule(nowMs)
  }

  /** The first of all has no answer yet. A look of those behind it could be granted what its attempt came too early for. */
  #headTries(): boolean {
    const [head] = this.#callers
    return head !== undefined && this.#trying.has(head)
  }

  /** Lets the first one look how many permits are free. */
  #look(cause: Cause | 'left'): void {
    const first = this.#first()
    if (first === undefined) return
    if (cause !== 'left') publishWakeup(this.#setting.runtime, first, cause)
    this.#untold = cause === 'poll' && this.#listening.live ? first : undefined
    this.#wake(first)
  }

  /** Lets all try that fit, in their order, as far as those that do not fit may be passed by. */
  #letIn(nowMs: number): void {
    let first: Waiter | undefined
    for (const waiter of this.#callers) {
      if (this.#free < 1) return
      if (!this.#asleep.has(waiter)) continue
      if (waiter.permits > this.#free) first ??= waiter
      else if (first === undefined) this.#wake(waiter)
      else if (this.#overtakingOf(first, nowMs).isOpen(nowMs)) this.#wake(waiter)
      else return
    }
  }

  #overtakingOf(first: Waiter, nowMs: number): Overtaking {
    if (this.#overtaken?.waiter !== first)
      this.#overtaken = { waiter: first, overtaking: new Overtaking(nowMs) }
    return this.#overtaken.overtaking
  }

  /** Whoever was passed by is waited for as long as those who passed come back. */
  #noteOvertaking(waiter: Waiter, answer: Free): void {
    if (this.#overtaken === undefined) return
    const { waiter: first, overtaking } = this.#overtaken
    if (answer.grant === undefined) {
      if (waiter === first) overtaking.lookedInVain(this.#clock.now())
    } else if (waiter !== first && answer.onceOver !== undefined) {
      overtaking.overtook()
      answer.onceOver(() => {
        // Not before the return is on its way, which is sent in this turn.
        queueMicrotask(() => {
          if (!overtaking.cameBack(this.#clock.now()) || this.#overtaken?.overtaking !== overtaking) return
          this.#due ??= 'left'
          this.#dispatch()
        })
      })
    }
  }

  #first(): Waiter | undefined {
    for (const waiter of this.#callers) if (this.#asleep.has(waiter)) return waiter
    return undefined
  }

  /** Sets the timer for what comes next if nothing else happens. */
  #schedule(nowMs: number): void {
    this.#timer?.cancel()
    this.#timer = undefined
    const first = this.#first()
    // Those who try come back with an answer, or without.
    if (first === undefined || this.#trying.size > 0) return
    const quietMs = this.#quietUntilMs - nowMs
    const delayMs = quietMs > 0 ? quietMs : this.#restMs(first, nowMs)
    this.#timer = this.#clock.setTimer(
      () => {
        if (quietMs <= 0) this.#due ??= this.#lookDue()
        this.#dispatch()
      },
      delayMs,
      true,
    )
  }

  /** Why it is time to look, if it is. */
  #lookDue(): Cause | undefined {
    const nowMs = this.#clock.now()
    const { atMs, cause } = this.#nextLook(nowMs)
    if (atMs > nowMs) return undefined
    this.#plan.looks(cause)
    return cause
  }

  #nextLook(nowMs: number): Look {
    return this.#plan.next(nowMs, { pollMs: shortestPoll(this.#asleep.keys()) })
  }

  #restMs(first: Waiter, nowMs: number): number {
    const lookMs = Math.max(0, this.#nextLook(nowMs).atMs - nowMs)
    const overtaking = this.#overtaken?.waiter === first ? this.#overtaken.overtaking : undefined
    return overtaking === undefined || overtaking.isOpen(nowMs)
      ? lookMs
      : Math.min(lookMs, overtaking.restMs(nowMs))
  }

  #hear(hint: Hint): void {
    this.#untold = undefined
    if (hint === 'down') this.#plan.silenced()
    else this.#due = hint === 'resync' ? 'resync' : 'message'
    this.#dispatch()
  }
}
