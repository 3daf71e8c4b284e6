import type { Hint, Topic } from '../../engine/engine.js'
import type { ResolvedWaitOptions } from '../../options/options.js'
import { defer } from '../../util/defer.js'
import { publishWakeup } from '../commands/call-events.js'
import type { CallRuntime } from '../commands/call-runtime.js'
import type { Call } from '../commands/call.js'
import { Sleepers } from '../commands/sleep.js'
import { maybeApplied } from '../commands/failures.js'
import { Listening } from './wakeup-subscription.js'
import { Outage, type FailedAttempt, type Turn } from './outage.js'
import { Reserver, Rounds, STARVING_MS, type Releasable } from './reserver.js'
import { LookTimer, type LookCause } from './poll-timer.js'

/** The maximum number of concurrent attempts while the number of free permits is unknown. */
const BLIND = 64
/** A refresh of the reservation can overtake an attempt that was sent up to this much earlier. */
const REFRESH_LEAD_MS = 200

/** One caller in the queue. */
export interface Waiter extends Call<ResolvedWaitOptions> {
  readonly permits: number
}

/** The free permits, according to a reply of the engine. */
export interface Free {
  readonly free: number
  /** The time until the next permit expires; `Infinity` if none will, undefined if not reported. */
  readonly nextMs: number | undefined
  /** How many permits exist; undefined if not reported. */
  readonly total?: number | undefined
  /** What was granted, if anything was. */
  readonly grant?: unknown
  /** Reports the end of the grant. */
  readonly held?: Releasable | undefined
}

/** What a queue works with. */
export interface PermitQueueSetting {
  readonly runtime: CallRuntime
  readonly title: string
  readonly topic: Topic
  /** Called when the last caller has left. */
  readonly onEmpty: () => void
}

/**
 * The callers of one process that want permits of one semaphore, in arrival order. Until one has to wait,
 * they all try concurrently. After that the first caller retries on each hint, and the reply shows how many
 * permits are free. All callers whose requests fit then try together.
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
  /** All callers, in arrival order. */
  readonly #callers = new Set<Waiter>()
  readonly #asleep: Sleepers<Waiter, Turn>
  /** The callers with an attempt in flight. */
  readonly #trying = new Set<Waiter>()
  /** The total permits requested by attempts in flight. */
  #wanted = 0
  /** The free permits according to the last reply, minus those requested by attempts in flight. */
  #free = 0
  /**
   * Callers whose last attempt went unanswered. They may unknowingly hold permits that others are waiting
   * for.
   */
  readonly #unsure = new Set<Waiter>()
  /** The caller that is polling despite a live subscription. A grant to it suggests a missed message. */
  #untold: Waiter | undefined
  /** Reserves permits for a head that is being overtaken. Created on first use. */
  #reserver: Reserver | undefined
  readonly #rounds = new Rounds<Waiter>()
  /** A release was announced since the head's last reply. */
  #released = false
  /** How many permits exist, as far as replies have shown. */
  #total = Infinity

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

  /** Appends the caller. Returns true if it may try at once. */
  join(waiter: Waiter): boolean {
    this.#callers.add(waiter)
    const calm = this.#asleep.size === 0 && this.#trying.size < BLIND && this.#outage.error === undefined
    // Under the queue's own reservation, a new caller waits for the next round.
    if (!calm || this.#reserver?.keepsPermits === true) return false
    this.#start(waiter)
    return true
  }

  /** Sleeps until the caller may try (`mine`), or its waiting is over. */
  turn(waiter: Waiter): Promise<Turn | 'timeout' | 'interrupted'> {
    const turn = this.#asleep.sleep(waiter, waiter.restMs)
    this.#listening.begin()
    this.#dispatch()
    return turn
  }

  /** Removes the caller, and unsubscribes if it was the last one. */
  leave(waiter: Waiter): void {
    const claimed = this.#reserver !== undefined && waiter === this.#claimant
    this.#callers.delete(waiter)
    this.#unsure.delete(waiter)
    if (claimed) {
      this.#reserver?.headChanged()
      this.#rounds.reset()
    }
    // The unanswered attempt may have consumed a hint, so the next caller must check.
    if (this.#stop(waiter)) this.#looks.request()
    if (this.#callers.size > 0) {
      this.#dispatch()
      return
    }
    this.#looks.stop()
    this.#listening.end()
    this.#setting.onEmpty()
  }

  /** Records a reply and the number of free permits that it reported. */
  answered(waiter: Waiter, { free, total = this.#total, nextMs, grant, held }: Free): void {
    if (total !== this.#total) {
      this.#total = total
      this.#reserver?.headChanged()
    }
    if (held !== undefined && this.#rounds.granted(waiter)) this.#awaitRelease(waiter, held)
    this.#stop(waiter)
    if (waiter === this.#head) {
      if (grant === undefined) this.#noteRefusal(waiter, free)
      this.#released = false
    } else if (grant !== undefined) this.#noteOvertaking()
    if (waiter === this.#untold && grant !== undefined) this.#listening.checkLink()
    this.#untold = undefined
    this.#outage.served()
    this.#looks.answered(nextMs)
    // The reported count does not yet reflect the attempts still in flight.
    this.#free = free - this.#wanted
    // Waiters that need more than is left must find out when the next permit expires.
    if (nextMs === undefined && this.#free > 0 && this.#asleep.size > 0) this.#looks.request()
  }

  /** Backs off after a grant that had expired on arrival, because an immediate retry would too. */
  tooLate(waiter: Waiter): void {
    this.#stop(waiter)
    this.#outage.servedInVain()
    this.#reserver?.reset()
    this.#looks.backOff(this.#outage)
  }

  /** An attempt was not served. @throws as {@link Outage.judge} */
  notServed(failed: FailedAttempt & { readonly call: Waiter }): void {
    if (failed.call === this.#head || failed.call === this.#claimant) this.#reserver?.reset()
    this.#outage.judge(failed, () => {
      this.#stop(failed.call)
      if (maybeApplied(failed.error)) this.#unsure.add(failed.call)
      this.#looks.backOff(this.#outage)
      this.#asleep.wakeAll('hopeless', this.#outage.isHopeless)
    })
  }

  /** Called when a call's wait has ended. @throws as {@link Outage.throwLastCause} */
  throwLastCause(waiter: Waiter): void {
    this.#outage.throwLastCause(waiter)
  }

  #start(waiter: Waiter): void {
    if (waiter === this.#head) this.#rounds.retrying()
    this.#trying.add(waiter)
    this.#unsure.delete(waiter)
    this.#wanted += waiter.permits
    this.#free -= waiter.permits
    this.#looks.looking()
  }

  #stop(waiter: Waiter): boolean {
    const tried = this.#trying.delete(waiter)
    if (tried) this.#wanted -= waiter.permits
    this.#rounds.stopped(waiter)
    waiter.inheritWait(0)
    return tried
  }

  #wake(waiter: Waiter): void {
    this.#start(waiter)
    this.#asleep.wake(waiter, 'mine')
  }

  #dispatch(): void {
    const nowMs = this.#clock.now()
    if (this.#reserver?.keepsPermits === false) this.#rounds.reset()
    if (this.#asleep.size > 0 && !this.#looks.isQuiet(nowMs)) {
      if (this.#looks.due !== undefined && !this.#headTries()) this.#look(this.#looks.due)
      // During an outage a single caller probes the engine. The unsure callers retry once it has answered.
      if (this.#outage.error === undefined)
        for (const waiter of this.#unsure) if (this.#asleep.has(waiter)) this.#wake(waiter)
      this.#letIn()
    }
    this.#schedule(nowMs)
  }

  /**
   * Whether the head has an attempt in flight. A caller behind it must not check meanwhile, or it could take
   * permits that were freed just after the head's attempt.
   */
  #headTries(): boolean {
    const head = this.#head
    return head !== undefined && this.#trying.has(head)
  }

  /** Wakes the first sleeping caller, whose attempt shows how many permits are free. */
  #look(cause: LookCause): void {
    const first = this.#first()
    if (first === undefined) return
    if (cause !== 'local') publishWakeup(this.#setting.runtime, first, cause)
    this.#untold = cause === 'poll' && this.#listening.live ? first : undefined
    this.#wake(first)
  }

  /** Wakes the callers whose requests fit, in order. They overtake a reserving request only in rounds. */
  #letIn(): void {
    let overtaken: Waiter | undefined
    for (const waiter of this.#callers) {
      if (this.#free < 1) return
      if (!this.#asleep.has(waiter)) continue
      if (waiter.permits <= this.#free) {
        if (overtaken !== undefined) {
          this.#rounds.admit(waiter)
          waiter.inheritWait(overtaken.waitedMs + REFRESH_LEAD_MS)
        }
        this.#wake(waiter)
      } else if (overtaken === undefined && waiter.permits <= this.#total && this.#reserver?.keepsPermits) {
        if (!this.#rounds.open) return
        overtaken = waiter
      }
    }
  }

  /** Makes the head retry when the last member of a round releases. */
  #awaitRelease(member: Waiter, held: Releasable): void {
    held.onceOver(() => {
      // The attempt must follow the release, which is sent later in this turn.
      defer(() => {
        if (!this.#rounds.released(member)) return
        this.#looks.request()
        this.#dispatch()
      })
    })
  }

  /**
   * Handles a refusal of the head. Replies name no holders, so it counts as overtaken if permits were released
   * since its last refusal, or if it has waited for long and would not have been notified of that.
   */
  #noteRefusal(head: Waiter, free: number): void {
    const { runtime, topic } = this.#setting
    const overtaken = this.#released || (!this.#listening.live && head.waitedMs >= STARVING_MS)
    const freeWithoutRound = this.#rounds.refused(free)
    if (freeWithoutRound !== undefined) this.#reserver?.progressed(freeWithoutRound)
    if (!overtaken) return
    this.#reserver ??= new Reserver({
      runtime,
      family: topic.family,
      name: topic.name,
      head: () => this.#claimant,
      subscribed: () => this.#listening.live,
      retry: () => {
        this.#looks.request()
        this.#dispatch()
      },
    })
    this.#reserver.overtaken()
  }

  /** Each reply postpones the next poll, so without messages a stream of overtakers would keep the head asleep. */
  #noteOvertaking(): void {
    if (this.#listening.live || this.#reserver?.keepsPermits === true) return
    if ((this.#head?.waitedMs ?? 0) >= STARVING_MS) this.#looks.request()
  }

  get #head(): Waiter | undefined {
    const [head] = this.#callers
    return head
  }

  /** The first caller that can be served. A request for more permits than exist would block others in vain. */
  get #claimant(): Waiter | undefined {
    for (const waiter of this.#callers) if (waiter.permits <= this.#total) return waiter
    return undefined
  }

  #first(): Waiter | undefined {
    for (const waiter of this.#callers) if (this.#asleep.has(waiter)) return waiter
    return undefined
  }

  /** Sets the timer for what comes next if nothing else happens. */
  #schedule(nowMs: number): void {
    // No timer is needed while attempts are in flight: each one ends in another dispatch.
    if (this.#asleep.size === 0 || this.#trying.size > 0) this.#looks.stop()
    else this.#looks.start(nowMs)
  }

  #hear(hint: Hint): void {
    this.#untold = undefined
    this.#released ||= hint === 'one' || hint === 'all'
    this.#looks.hear(hint)
    this.#dispatch()
  }
}
