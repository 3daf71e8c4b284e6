import { EngineError, newDelivery, type Hint, type Topic } from '../../engine/engine.js'
import type { CountReply } from '../../engine/operations.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import { beginWait, publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import { Call } from '../commands/call.js'
import { Interrupt } from '../commands/interrupt.js'
import { wrongType, type Send, type Subject } from '../commands/request.js'
import { Sleepers } from '../commands/sleep.js'
import { engineError, neverAnswered, worthRetrying } from '../commands/failures.js'
import { Listening } from './wakeup-subscription.js'
import { Outage } from './outage.js'
import { LookTimer, type LookCause } from './poll-timer.js'

/** How a check ends a caller's wait: the latch is open, the caller's time is up, or the check failed. */
type End = 'open' | 'over' | Error

/** One call that waits for a latch. */
export class LatchCall extends Call<ResolvedWaitOptions> {
  /** The count seen by the latest check that started after this call did. */
  count: number | undefined = undefined

  get type(): 'countDownLatch' {
    return 'countDownLatch'
  }

  get what(): 'latch' {
    return 'latch'
  }

  /** Always false, because checking a latch changes nothing. */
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
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that wait for one latch. They share a subscription and every check of the count.
 * Any message triggers a check, as does a period without one. A count of zero releases the callers that were
 * waiting when the check started.
 *
 *     checking ──count above zero, or no answer──▶ asleep ──message, timer, new caller──▶ checking
 *        └──zero──▶ its callers leave
 */
export class LatchQueue {
  readonly #outage: Outage
  readonly #runtime: CallRuntime
  readonly #setting: LatchQueueSetting
  readonly #listening: Listening
  readonly #looks: LookTimer
  readonly #waiting: Sleepers<LatchCall, End>
  #look: Interrupt | undefined

  constructor(runtime: CallRuntime, setting: LatchQueueSetting) {
    const { subject, topic } = setting
    this.#runtime = runtime
    this.#setting = setting
    this.#outage = new Outage(runtime)
    this.#listening = new Listening({
      messages: runtime.commands.engine,
      title: subject.title,
      topic,
      about: 'the count',
      onHint: (hint) => {
        this.#hear(hint)
      },
    })
    this.#waiting = new Sleepers(runtime.clock, () => this.#endIfEmpty())
    this.#looks = new LookTimer({
      clock: runtime.clock,
      hears: () => this.#listening.live,
      sleepers: this.#waiting,
      onTime: () => this.#dispatch(),
    })
  }

  /**
   * Resolves to true when the latch opens, or to false when the wait times out.
   * @throws the error of the last check, if retrying is pointless or time has run out
   */
  async wait(waiter: LatchCall): Promise<boolean> {
    const { clock, commands } = this.#runtime
    const untilMs = Math.max(waiter.deadlineMs, waiter.attemptDeadline(commands.timeoutMs))
    const waiting = this.#waiting.sleep(waiter, untilMs - clock.now())
    this.#looks.request()
    this.#dispatch()
    const end = await waiting
    if (end instanceof Error) throw end
    if (end === 'open') return true
    this.#outage.throwLastCause(waiter)
    if (waiter.count === undefined) throw neverAnswered()
    return false
  }

  #endIfEmpty(): void {
    if (this.#waiting.size > 0) return
    // Nobody needs the answer any more.
    this.#look?.fire(undefined)
    this.#looks.stop()
    this.#listening.end()
    this.#setting.onEmpty()
  }

  #dispatch(): void {
    this.#looks.stop()
    if (this.#look !== undefined || this.#waiting.size === 0) return
    const nowMs = this.#runtime.clock.now()
    const { due } = this.#looks
    if (due === undefined || this.#looks.isQuiet(nowMs)) this.#looks.start(nowMs)
    else this.#read(due)
  }

  #read(cause: LookCause): void {
    const { clock, commands } = this.#runtime
    this.#looks.looking()
    if (cause !== 'local')
      publishWakeup(this.#runtime, { title: this.#setting.subject.title, type: 'countDownLatch' }, cause)
    const asked = [...this.#waiting]
    const interrupt = new Interrupt()
    const sinceMs = clock.now()
    this.#look = interrupt
    const terms = { deadlineMs: sinceMs + commands.timeoutMs, keepAlive: true, interrupt }
    const untold = cause === 'poll' && this.#listening.live
    this.#setting.read(newDelivery(), terms).then(
      (reply) => {
        this.#look = undefined
        // Polling found the latch open although we are subscribed, so a message was missed.
        if (untold && isOpen(reply) && this.#looks.due === undefined) this.#listening.checkLink()
        this.#answered(reply, asked)
      },
      (error: unknown) => {
        this.#look = undefined
        if (!interrupt.fired) this.#failed(notApplied(engineError(error)), { asked, sinceMs })
        else this.#dispatch()
      },
    )
  }

  /**
   * Applies a reply only to callers that were waiting when the check began: later ones may know a newer
   * count.
   */
  #answered(reply: CountReply, asked: readonly LatchCall[]): void {
    this.#outage.served()
    this.#looks.answered(undefined)
    const count = reply.outcome === 'counted' ? reply.count : 0
    for (const waiter of asked) {
      if (reply.outcome === 'foreign') this.#waiting.wake(waiter, wrongType(this.#setting.subject, reply))
      else if (count <= 0) this.#waiting.wake(waiter, 'open')
      else this.#shut(waiter, count)
    }
    if (this.#waiting.size > 0 && count > 0) this.#listening.begin()
    this.#dispatch()
  }

  #shut(waiter: LatchCall, count: number): void {
    waiter.count = count
    if (waiter.overdue) this.#waiting.wake(waiter, 'over')
    else beginWait(this.#runtime, waiter)
  }

  #failed(
    error: EngineError,
    { asked, sinceMs }: { readonly asked: readonly LatchCall[]; readonly sinceMs: number },
  ): void {
    this.#outage.note(error, sinceMs)
    this.#looks.backOff(this.#outage)
    if (worthRetrying(error)) this.#waiting.wakeAll(error, this.#outage.isHopeless)
    else for (const waiter of asked) this.#waiting.wake(waiter, error)
    this.#dispatch()
  }

  #hear(hint: Hint): void {
    this.#looks.hear(hint)
    this.#dispatch()
  }
}

function isOpen(reply: CountReply): boolean {
  return reply.outcome === 'counted' ? reply.count <= 0 : reply.outcome === 'missing'
}

/** Marks the error as `not-applied`, because a check changes nothing. */
function notApplied({ message, kind, cause }: EngineError): EngineError {
  return new EngineError(message, { kind, outcome: 'not-applied', cause })
}
