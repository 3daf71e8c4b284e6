import type { Timer } from '../../clock.js'
import { events, type WakeupEvent } from '../../diagnostics.js'
import { EngineError, newDelivery, type Hint, type Topic } from '../../engine/engine.js'
import type { CountReply } from '../../engine/operations.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import { beginWait } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { Call } from '../commands/call.js'
import { Interrupt } from '../commands/interrupt.js'
import { wrongType, type Send, type Subject } from '../commands/request.js'
import { sleep } from '../commands/sleep.js'
import { engineError, neverAnswered, worthRetrying } from '../commands/trouble.js'
import { Listening } from './listening.js'
import { LookPlan, shortestPoll } from './look-plan.js'
import { Outage } from './outage.js'

type Cause = WakeupEvent['cause']
/** How a look ends the waiting of a caller: the latch is open, its time is over, or the look failed. */
type End = 'open' | 'over' | Error

/** One call that waits for a latch. */
export class LatchCall extends Call<ResolvedWaitOptions> {
  /** What the last look saw that was begun after this call. */
  count: number | undefined = undefined

  get type(): 'countDownLatch' {
    return 'countDownLatch'
  }

  get what(): 'latch' {
    return 'latch'
  }

  /** A look changes nothing. */
  get unsure(): boolean {
    return false
  }

  override whom(): Promise<string> {
    const left =
      this.count === undefined ? 'has not opened' : `has still to be counted down ${String(this.count)} times`
    return Promise.resolve(left)
  }
}

/** What a queue works with. */
export interface LatchQueueSetting {
  readonly subject: Subject
  readonly topic: Topic
  readonly read: Send<CountReply>
  /** The last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that wait for one latch: they share a subscription and every look. Each message,
 * whatever it says, and some time without one lead to a look; at zero all go through that it was made for.
 */
export class LatchQueue {
  readonly outage: Outage
  readonly #runtime: CallRuntime
  readonly #setting: LatchQueueSetting
  readonly #listening: Listening
  readonly #plan: LookPlan
  readonly #waiting = new Map<LatchCall, (end: End) => void>()
  #due: Cause | 'new' | undefined
  #look: Interrupt | undefined
  #quietUntilMs = 0
  #timer: Timer | undefined

  constructor(runtime: CallRuntime, setting: LatchQueueSetting) {
    const { subject, topic } = setting
    this.#runtime = runtime
    this.#setting = setting
    this.outage = new Outage(runtime)
    this.#listening = new Listening({
      messages: runtime.commands.engine,
      title: subject.title,
      topic,
      about: 'the count',
      onHint: (hint) => {
        this.#hear(hint)
      },
    })
    this.#plan = new LookPlan(() => this.#listening.live)
  }

  /** Waits until the latch is open, or the waiting is over. @throws what the last look failed with, if that is of no use any more */
  async wait(waiter: LatchCall): Promise<boolean> {
    const { clock, commands } = this.#runtime
    const untilMs = Math.max(waiter.deadlineMs, waiter.attemptDeadline(commands.timeoutMs))
    const waiting = sleep<End>(waiter, {
      clock,
      ms: untilMs - clock.now(),
      wakeable: (wake) => {
        this.#waiting.set(waiter, wake)
        return () => {
          this.#leave(waiter)
        }
      },
    })
    this.#due ??= 'new'
    this.#dispatch()
    const end = await waiting
    if (end instanceof Error) throw end
    if (end === 'open') return true
    if (this.outage.error !== undefined) throw this.outage.error
    if (waiter.count === undefined) throw neverAnswered()
    return false
  }

  #leave(waiter: LatchCall): void {
    this.#waiting.delete(waiter)
    if (this.#waiting.size > 0) return
    // Nobody needs the answer any more.
    this.#look?.fire(undefined)
    this.#timer?.cancel()
    this.#listening.end()
    this.#setting.onEmpty()
  }

  #end(waiter: LatchCall, end: End): void {
    this.#waiting.get(waiter)?.(end)
  }

  #dispatch(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#look !== undefined || this.#waiting.size === 0) return
    const nowMs = this.#runtime.clock.now()
    if (this.#due !== undefined && nowMs >= this.#quietUntilMs) this.#read(this.#due)
    else this.#schedule(nowMs)
  }

  #schedule(nowMs: number): void {
    const { clock } = this.#runtime
    const quietMs = this.#quietUntilMs - nowMs
    this.#timer = clock.setTimer(
      () => {
        if (quietMs <= 0 && this.#nextLookMs(clock.now()) <= 0) this.#due ??= 'poll'
        this.#dispatch()
      },
      quietMs > 0 ? quietMs : this.#nextLookMs(nowMs),
      true,
    )
  }

  #nextLookMs(nowMs: number): number {
    return Math.max(0, this.#plan.next(nowMs, { pollMs: shortestPoll(this.#waiting.keys()) }).atMs - nowMs)
  }

  #read(cause: Cause | 'new'): void {
    const { clock, commands } = this.#runtime
    this.#due = undefined
    if (cause !== 'new' && events.wakeup.hasSubscribers) {
      const { title: lock } = this.#setting.subject
      const engine = commands.engine.name
      events.wakeup.publish({ lock, cause, type: 'countDownLatch', engine, call: undefined })
    }
    const asked = [...this.#waiting.keys()]
    const interrupt = new Interrupt()
    const sinceMs = clock.now()
    this.#look = interrupt
    const terms = { deadlineMs: sinceMs + commands.timeoutMs, keepAlive: true, interrupt }
    const untold = cause === 'poll' && this.#listening.live
    this.#setting.read(newDelivery(), terms).then(
      (reply) => {
        this.#look = undefined
        // Messages had told of the count, but not that it has come to an end.
        if (untold && isOpen(reply) && this.#due === undefined) this.#listening.checkLink()
        this.#answered(reply, asked)
      },
      (error: unknown) => {
        this.#look = undefined
        if (!interrupt.fired) this.#failed(notApplied(engineError(error)), { asked, sinceMs })
        else this.#dispatch()
      },
    )
  }

  /** Only those that the look was made for may go by it: a later caller may know of a later count. */
  #answered(reply: CountReply, asked: readonly LatchCall[]): void {
    this.outage.served()
    this.#plan.answered(this.#runtime.clock.now(), undefined)
    const count = reply.outcome === 'counted' ? reply.count : 0
    for (const waiter of asked) {
      if (reply.outcome === 'foreign') this.#end(waiter, wrongType(this.#setting.subject))
      else if (count <= 0) this.#end(waiter, 'open')
      else this.#shut(waiter, count)
    }
    if (this.#waiting.size > 0 && count > 0) this.#listening.begin()
    this.#dispatch()
  }

  #shut(waiter: LatchCall, count: number): void {
    waiter.count = count
    if (waiter.overdue) this.#end(waiter, 'over')
    else beginWait(this.#runtime, waiter)
  }

  #failed(
    error: EngineError,
    { asked, sinceMs }: { readonly asked: readonly LatchCall[]; readonly sinceMs: number },
  ): void {
    this.outage.note(error, sinceMs)
    this.#quietUntilMs = this.#runtime.clock.now() + this.outage.nextPause()
    this.#due ??= 'new'
    const passing = worthRetrying(error)
    for (const waiter of passing ? [...this.#waiting.keys()] : asked)
      if (!passing || this.outage.isHopeless(waiter)) this.#end(waiter, error)
    this.#dispatch()
  }

  #hear(hint: Hint): void {
    if (hint === 'down') this.#plan.silenced()
    else this.#due = hint === 'resync' ? 'resync' : 'message'
    this.#dispatch()
  }
}

function isOpen(reply: CountReply): boolean {
  return reply.outcome === 'counted' ? reply.count <= 0 : reply.outcome === 'missing'
}

/** A look that failed has changed nothing. */
function notApplied({ message, kind, cause }: EngineError): EngineError {
  return new EngineError(message, { kind, outcome: 'not-applied', cause })
}
