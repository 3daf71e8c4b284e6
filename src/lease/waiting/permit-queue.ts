import type { Hint, Topic } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { Sleepers } from '../commands/sleep.js'
import { maybeApplied } from '../commands/trouble.js'
import { Listening } from './listening.js'
import { Outage, type FailedAttempt, type Turn } from './outage.js'
import { Overtaking } from './overtaking.js'
import { LookTimer, type LookCause } from './look-timer.js'

/** So many may try at once while it is not known how many permits are free. */
const BLIND = 64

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
  readonly #outage: Outage
  readonly #setting: PermitQueueSetting
  readonly #clock: CallRuntime['clock']
  readonly #listening: Listening
  readonly #looks: LookTimer
  /** Everybody, in the order of their coming. */
  readonly #callers = new Set<Waiter>()
  readonly #asleep: Sleepers<Waiter, Turn>
  /** Those who try, and have no answer yet. */
  readonly #trying = new Set<Waiter>()
  /** How many permits those want. */
  #wanted = 0
  /** How many permits are free by the last answer, less those that are being tried for. */
  #free = 0
  /** Those whose last attempt had no answer: they may have permits without knowing it, which others wait for. */
  readonly #unsure = new Set<Waiter>()
  /** Who looks though no message came, while messages would come. */
  #untold: Waiter | undefined
  /** The first one, while others pass it by. */
  #overtaken: { readonly waiter: Waiter; readonly overtaking: Overtaking } | undefined

  constructor(setting: PermitQueueSetting) {
    const { runtime, title, topic } = setting
    this.#setting = setting
    this.#clock = runtime.clock
    this.#outage = new Outage(runtime)
    this.#listening = new Listening({
      messages: runtime.commands,
      title,
      topic,
      about: 'permits',
      onHint: (hint) => {
        this.#hear(hint)
      },
    })
    this.#asleep = new Sleepers(runtime.clock)
    this.#looks = new LookTimer({
      clock: runtime.clock,
      hears: () => this.#listening.live,
      sleepers: this.#asleep,
      onTime: () => this.#dispatch(),
    })
  }

  /** Joins the tail. True: the caller may try at once. */
  join(waiter: Waiter): boolean {
    this.#callers.add(waiter)
    const calm = this.#asleep.size === 0 && this.#trying.size < BLIND && this.#outage.error === undefined
    if (calm) this.#start(waiter)
    return calm
  }

  /** Sleeps until the caller may try (`mine`), or its waiting is over. */
  turn(waiter: Waiter): Promise<Turn | 'timeout' | 'interrupted'> {
    const turn = this.#asleep.sleep(waiter, waiter.restMs)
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
    if (this.#stop(waiter)) this.#looks.request()
    if (this.#callers.size > 0) {
      this.#dispatch()
      return
    }
    this.#looks.stop()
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
    this.#outage.served()
    this.#looks.answered(nextMs)
    // Those who still try were not served yet when this was counted.
    this.#free = free - this.#wanted
    // Whoever does not fit into what is left has to learn when more is due.
    if (nextMs === undefined && this.#free > 0 && this.#asleep.size > 0) this.#looks.request()
  }

  /** A grant was over before it arrived: at once, the next one would be too. */
  tooLate(waiter: Waiter): void {
    this.#stop(waiter)
    this.#outage.servedInVain()
    this.#looks.backOff(this.#outage)
  }

  /** An attempt was not served. @throws as {@link Outage.judge} */
  notServed(failed: FailedAttempt & { readonly call: Waiter }): void {
    this.#outage.judge(failed, () => {
      this.#stop(failed.call)
      if (maybeApplied(failed.error)) this.#unsure.add(failed.call)
      this.#looks.backOff(this.#outage)
      this.#asleep.wakeAll('hopeless', this.#outage.isHopeless)
    })
  }

  /** A call's waiting is over. @throws as {@link Outage.throwLastCause} */
  throwLastCause(waiter: Waiter): void {
    this.#outage.throwLastCause(waiter)
  }

  #start(waiter: Waiter): void {
    this.#trying.add(waiter)
    this.#unsure.delete(waiter)
    this.#wanted += waiter.permits
    this.#free -= waiter.permits
    this.#looks.looking()
  }

  #stop(waiter: Waiter): boolean {
    const tried = this.#trying.delete(waiter)
    if (tried) this.#wanted -= waiter.permits
    return tried
  }

  #wake(waiter: Waiter): void {
    this.#start(waiter)
    this.#asleep.wake(waiter, 'mine')
  }

  #dispatch(): void {
    const nowMs = this.#clock.now()
    if (this.#asleep.size > 0 && !this.#looks.isQuiet(nowMs)) {
      if (this.#looks.due !== undefined && !this.#headTries()) this.#look(this.#looks.due)
      // Whoever looks first after an outage finds out whether there still is one.
      if (this.#outage.error === undefined)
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
  #look(cause: LookCause): void {
    const first = this.#first()
    if (first === undefined) return
    if (cause !== 'local') publishWakeup(this.#setting.runtime, first, cause)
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
          this.#looks.request()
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
    const first = this.#first()
    // Those who try come back with an answer, or without.
    if (first === undefined || this.#trying.size > 0) this.#looks.stop()
    else this.#looks.start(nowMs, this.#untilOvertakingMs(first, nowMs))
  }

  /** How long it is until others may overtake the first caller again; `Infinity`: nobody waits for that. */
  #untilOvertakingMs(first: Waiter, nowMs: number): number {
    const overtaking = this.#overtaken?.waiter === first ? this.#overtaken.overtaking : undefined
    return overtaking === undefined || overtaking.isOpen(nowMs) ? Infinity : overtaking.restMs(nowMs)
  }

  #hear(hint: Hint): void {
    this.#untold = undefined
    this.#looks.hear(hint)
    this.#dispatch()
  }
}
