import type { Attributes, Meter, ObservableResult } from '@opentelemetry/api'
import type {
  AcquireGrantedEvent,
  AcquireWaitEvent,
  LostEvent,
  ObjectEvent,
  ReleaseEvent,
  TickEvent,
  WaitedEvent,
} from '../diagnostics.ts'
import type { LossReason } from '../errors.ts'
import { errorAttributes, type AttributesOf } from './attributes.ts'
import { BatchQueue } from './batch-queue.ts'
import type { Listeners, EventObserver } from './channels.ts'
import { endOfHold, Holders } from './holders.ts'
import { createInstruments, type Instruments } from './instruments.ts'

/** Every loss reason. The `Record` type makes the compiler check that none is missing. */
const LOSS_REASONS: Readonly<Record<LossReason, true>> = {
  expired: true,
  stolen: true,
  'max-hold': true,
  closed: true,
  unknown: true,
}

/**
 * The maximum number of attribute sets for which the counters are initialised to 0. It equals the
 * OpenTelemetry SDK's default limit on the number of time series per metric.
 */
const MAX_INITIALISED_ATTRIBUTE_SETS = 2_000

/** A series of the gauge `holdfast.job.last_success`. */
interface LastSuccess {
  /** Unix time, 0 if no success is on record, or -1 after a reset. */
  seconds: number
  /** Undefined if several jobs share the series. */
  readonly onlyJob: string | undefined
}

/**
 * Records lock metrics. Events are queued and processed in batches. The queue is also flushed just before
 * OpenTelemetry collects the metrics, so the values are up to date.
 */
export class LockMetrics implements EventObserver {
  readonly listeners: Listeners = this.#deferListeners({
    'holdfast:acquire:wait': (event) => {
      this.#onWait(event)
    },
    'holdfast:acquire:granted': (event) => {
      this.#onGranted(event)
    },
    'holdfast:acquire:timeout': (event) => {
      this.#endAcquire(event, { ...this.#attributesOf(event), 'holdfast.outcome': 'timeout' })
    },
    'holdfast:acquire:aborted': (event) => {
      this.#endAcquire(event, { ...this.#attributesOf(event), 'holdfast.outcome': 'aborted' })
    },
    'holdfast:acquire:failed': (event) => {
      const failureAttributes = errorAttributes(event.error)
      this.#endAcquire(event, {
        ...this.#attributesOf(event),
        'holdfast.outcome': 'failed',
        ...failureAttributes,
      })
    },
    'holdfast:renew:ok': (event) => {
      this.#countRenewal(event, 'ok')
      this.#instruments.slack.record(toSeconds(event.slack), this.#attributesOf(event))
    },
    'holdfast:renew:failed': (event) => {
      this.#countRenewal(event, 'failed')
    },
    'holdfast:flight': (event) => {
      const attributes = this.#attributesOf(event)
      this.#instruments.flights.add(1, { ...attributes, 'holdfast.outcome': event.outcome })
      // Record 0 failures, so that the first one shows as an increase.
      this.#instruments.flights.add(0, { ...attributes, 'holdfast.outcome': 'failed' })
    },
    'holdfast:lost': (event) => {
      this.#endHold(event, this.#holders.lose(event))
    },
    'holdfast:release': (event) => {
      this.#endHold(event, this.#holders.leave(event))
    },
    'holdfast:tick': (event) => {
      this.#onTick(event)
    },
    'holdfast:reset': (event) => {
      this.#onReset(event)
    },
    'holdfast:unawaited': (event) => {
      const attributes = { ...this.#attributesOf(event), 'holdfast.outcome': event.outcome }
      this.#instruments.unawaitedEntries.add(1, attributes)
    },
    'holdfast:wakeup': (event) => {
      this.#instruments.wakeups.add(1, { ...this.#attributesOf(event), 'holdfast.cause': event.cause })
    },
  })
  readonly #attributesOf: AttributesOf
  readonly #getMeter: () => Meter
  /** Created on the first event, since the global provider may be set up after `observeLocks`. */
  #createdInstruments: Instruments | undefined
  /**
   * The attributes of each waiting acquire call. They are stored so that the gauge is decremented with the
   * same attributes, even if the `names` function later returns another label.
   */
  readonly #attributesByWaitingCall = new Map<object, Attributes>()
  readonly #holders = new Holders<Attributes>()
  readonly #initialisedAttributes = new Set<Attributes>()
  readonly #lastSuccessByAttributes = new Map<Attributes, LastSuccess>()
  readonly #eventQueue = new BatchQueue(() => {
    this.#createdInstruments?.acquisitions.flush()
    this.#createdInstruments?.held.flush()
  })

  constructor(getMeter: () => Meter, attributesOf: AttributesOf) {
    this.#getMeter = getMeter
    this.#attributesOf = attributesOf
  }

  end(): void {
    this.#eventQueue.add(() => {
      for (const attributes of this.#attributesByWaitingCall.values())
        this.#instruments.waiting.add(-1, attributes)
      for (const attributes of this.#holders.clear()) this.#instruments.held.add(-1, attributes)
      this.#attributesByWaitingCall.clear()
    })
    this.#eventQueue.flush()
    this.#createdInstruments?.collectionHook.removeCallback(this.#eventQueue.flush)
    this.#createdInstruments?.lastSuccess.removeCallback(this.#observeLastSuccess)
  }

  get #instruments(): Instruments {
    return (this.#createdInstruments ??= this.#createInstruments())
  }

  #createInstruments(): Instruments {
    const instruments = createInstruments(this.#getMeter())
    instruments.collectionHook.addCallback(this.#eventQueue.flush)
    instruments.lastSuccess.addCallback(this.#observeLastSuccess)
    return instruments
  }

  #deferListeners(listeners: Listeners): Listeners {
    const entries = Object.entries(listeners) as readonly (readonly [string, (event: object) => void])[]
    return Object.fromEntries(
      entries.map(([channel, listener]) => [
        channel,
        (event: object) => {
          // Create the instruments now, not in the queued task. Creating them registers the callback that
          // flushes the queue when metrics are collected, and without that callback the task might not run in
          // time.
          this.#createdInstruments ??= this.#createInstruments()
          this.#eventQueue.add(() => {
            listener(event)
          })
        },
      ]),
    )
  }

  #onTick(event: TickEvent): void {
    const attributes = this.#attributesOf(event)
    // Record 0 for the other outcomes, so that the first skipped or failed tick shows as an increase.
    for (const outcome of new Set(['ran', 'done', 'running', 'failed', event.outcome]))
      this.#instruments.ticks.add(Number(outcome === event.outcome), {
        ...attributes,
        'holdfast.outcome': outcome,
      })
    const timeMs = event.lastSuccessAt ?? (event.coordinated === true ? undefined : 0)
    const all = this.#lastSuccessByAttributes
    const last = all.get(attributes)
    if (timeMs === undefined || (last === undefined && all.size >= MAX_INITIALISED_ATTRIBUTE_SETS)) return
    // Jobs without a name share a series, which has the latest success of any of them.
    all.set(attributes, {
      seconds: Math.max(last?.seconds ?? 0, toSeconds(timeMs)),
      onlyJob: last === undefined || last.onlyJob === event.lock ? event.lock : undefined,
    })
  }

  #onReset(event: ObjectEvent): void {
    const last = this.#lastSuccessByAttributes.get(this.#attributesOf(event))
    // Ending the series would not do, because the alert remembers its last value for a week.
    if (last?.onlyJob === event.lock) last.seconds = -1
  }

  readonly #observeLastSuccess = (result: ObservableResult): void => {
    this.#eventQueue.flush()
    for (const [attributes, { seconds }] of this.#lastSuccessByAttributes) result.observe(seconds, attributes)
  }

  #onWait(event: AcquireWaitEvent): void {
    const attributes = this.#attributesOf(event)
    this.#attributesByWaitingCall.set(event.call, attributes)
    this.#instruments.waiting.add(1, attributes)
    this.#instruments.contentions.add(1, attributes)
  }

  #endAcquire(event: WaitedEvent, attributes: Attributes): void {
    const waitAttributes = this.#attributesByWaitingCall.get(event.call)
    if (this.#attributesByWaitingCall.delete(event.call)) this.#instruments.waiting.add(-1, waitAttributes)
    this.#instruments.waitTime.record(toSeconds(event.waited), attributes)
  }

  #onGranted(event: AcquireGrantedEvent): void {
    const attributes = this.#attributesOf(event)
    this.#endAcquire(event, { ...attributes, 'holdfast.outcome': 'granted' })
    this.#instruments.acquisitions.add(1, attributes)
    this.#holders.enter(event, () => {
      this.#instruments.held.add(1, attributes)
      this.#initialiseCounters(attributes)
      return attributes
    })
  }

  /**
   * Records 0 in the counters for a new set of attributes. Without an initial 0, a monitoring system would
   * see no increase at the first real event, and would raise no alert.
   */
  #initialiseCounters(attributes: Attributes): void {
    if (
      this.#initialisedAttributes.has(attributes) ||
      this.#initialisedAttributes.size === MAX_INITIALISED_ATTRIBUTE_SETS
    )
      return
    this.#initialisedAttributes.add(attributes)
    const { contentions, losses, renewals, waiting } = this.#instruments
    contentions.add(0, attributes)
    waiting.add(0, attributes)
    renewals.add(0, { ...attributes, 'holdfast.outcome': 'failed' })
    for (const reason of Object.keys(LOSS_REASONS))
      losses.add(0, { ...attributes, 'holdfast.reason': reason })
  }

  #endHold(event: LostEvent | ReleaseEvent, attributes: Attributes | undefined): void {
    if (attributes === undefined) return
    const { held, holdTime, losses } = this.#instruments
    const { outcome, reason } = endOfHold(event)
    held.add(-1, attributes)
    holdTime.record(toSeconds(event.held), { ...attributes, 'holdfast.outcome': outcome })
    if (reason !== undefined) losses.add(1, { ...attributes, 'holdfast.reason': reason })
  }

  #countRenewal(event: ObjectEvent, outcome: 'ok' | 'failed'): void {
    this.#instruments.renewals.add(1, { ...this.#attributesOf(event), 'holdfast.outcome': outcome })
  }
}

/**
 * Converts milliseconds to seconds. Negative values, as from a very late renewal, become 0 because histograms
 * reject them.
 */
function toSeconds(ms: number): number {
  return Math.max(0, ms) / 1_000
}
