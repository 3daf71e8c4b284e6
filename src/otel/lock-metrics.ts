import type { Attributes, Meter } from '@opentelemetry/api'
import type {
  AcquireGrantedEvent,
  AcquireWaitEvent,
  LostEvent,
  ObjectEvent,
  ReleaseEvent,
  WaitedEvent,
} from '../diagnostics.js'
import type { LossReason } from '../errors.js'
import { errorAttributes, type AttributesOf } from './attributes.js'
import { Backlog } from './batch-queue.js'
import type { Listeners, Observer } from './channels.js'
import { endOfHold, Holders } from './holders.js'
import { createInstruments, type Instruments } from './instruments.js'

/** Why a hold may be lost. */
const REASONS: Readonly<Record<LossReason, true>> = {
  expired: true,
  stolen: true,
  'max-hold': true,
  closed: true,
  unknown: true,
}

/** The most attribute sets whose counters are initialised to 0; matches the SDK's cardinality limit. */
const MOST_BEGUN = 2_000

/** Records metrics in batches, at the latest on collection. */
export class LockMetrics implements Observer {
  readonly listeners: Listeners = this.#later({
    'holdfast:acquire:wait': (event) => {
      this.#waits(event)
    },
    'holdfast:acquire:granted': (event) => {
      this.#granted(event)
    },
    'holdfast:acquire:timeout': (event) => {
      this.#ended(event, { ...this.#attributes(event), 'holdfast.outcome': 'timeout' })
    },
    'holdfast:acquire:aborted': (event) => {
      this.#ended(event, { ...this.#attributes(event), 'holdfast.outcome': 'aborted' })
    },
    'holdfast:acquire:failed': (event) => {
      const error = errorAttributes(event.error)
      this.#ended(event, { ...this.#attributes(event), 'holdfast.outcome': 'failed', ...error })
    },
    'holdfast:renew:ok': (event) => {
      this.#renewed(event, 'ok')
      this.#instruments.slack.record(seconds(event.slack), this.#attributes(event))
    },
    'holdfast:renew:failed': (event) => {
      this.#renewed(event, 'failed')
    },
    'holdfast:lost': (event) => {
      this.#over(event, this.#holders.lose(event))
    },
    'holdfast:release': (event) => {
      this.#over(event, this.#holders.leave(event))
    },
    'holdfast:wakeup': (event) => {
      this.#instruments.wakeups.add(1, { ...this.#attributes(event), 'holdfast.cause': event.cause })
    },
  })
  readonly #attributes: AttributesOf
  readonly #meter: () => Meter
  /** Created on the first event, since the global provider may be set up after `observeLocks`. */
  #made: Instruments | undefined
  /** A decrement must use the increment's attributes, even if the label function's result has changed. */
  readonly #waiting = new Map<object, Attributes>()
  readonly #holders = new Holders<Attributes>()
  readonly #begun = new Set<Attributes>()
  readonly #backlog = new Backlog(() => {
    this.#made?.acquisitions.flush()
    this.#made?.held.flush()
  })

  constructor(meter: () => Meter, attributes: AttributesOf) {
    this.#meter = meter
    this.#attributes = attributes
  }

  end(): void {
    this.#backlog.add(() => {
      for (const attributes of this.#waiting.values()) this.#instruments.waiting.add(-1, attributes)
      for (const attributes of this.#holders.clear()) this.#instruments.held.add(-1, attributes)
      this.#waiting.clear()
    })
    this.#backlog.workOff()
    this.#made?.look.removeCallback(this.#backlog.workOff)
  }

  get #instruments(): Instruments {
    return (this.#made ??= this.#make())
  }

  #make(): Instruments {
    const instruments = createInstruments(this.#meter())
    instruments.look.addCallback(this.#backlog.workOff)
    return instruments
  }

  #later(listeners: Listeners): Listeners {
    const all = Object.entries(listeners) as readonly (readonly [string, (event: object) => void])[]
    return Object.fromEntries(
      all.map(([channel, listener]) => [
        channel,
        (event: object) => {
          // Create the instruments now: without their callback, a collection would not flush the backlog.
          this.#made ??= this.#make()
          this.#backlog.add(() => {
            listener(event)
          })
        },
      ]),
    )
  }

  #waits(event: AcquireWaitEvent): void {
    const attributes = this.#attributes(event)
    this.#waiting.set(event.call, attributes)
    this.#instruments.waiting.add(1, attributes)
    this.#instruments.contentions.add(1, attributes)
  }

  #ended(event: WaitedEvent, attributes: Attributes): void {
    const waiting = this.#waiting.get(event.call)
    if (this.#waiting.delete(event.call)) this.#instruments.waiting.add(-1, waiting)
    this.#instruments.waitTime.record(seconds(event.waited), attributes)
  }

  #granted(event: AcquireGrantedEvent): void {
    const attributes = this.#attributes(event)
    this.#ended(event, { ...attributes, 'holdfast.outcome': 'granted' })
    this.#instruments.acquisitions.add(1, attributes)
    this.#holders.enter(event, () => {
      this.#instruments.held.add(1, attributes)
      this.#beginAtZero(attributes)
      return attributes
    })
  }

  /** Starts the counters at 0; otherwise the first event would show no increase and trigger no alert. */
  #beginAtZero(attributes: Attributes): void {
    if (this.#begun.has(attributes) || this.#begun.size === MOST_BEGUN) return
    this.#begun.add(attributes)
    const { contentions, losses, renewals, waiting } = this.#instruments
    contentions.add(0, attributes)
    waiting.add(0, attributes)
    renewals.add(0, { ...attributes, 'holdfast.outcome': 'failed' })
    for (const reason of Object.keys(REASONS)) losses.add(0, { ...attributes, 'holdfast.reason': reason })
  }

  #over(event: LostEvent | ReleaseEvent, attributes: Attributes | undefined): void {
    if (attributes === undefined) return
    const { held, holdTime, losses } = this.#instruments
    const { outcome, reason } = endOfHold(event)
    held.add(-1, attributes)
    holdTime.record(seconds(event.held), { ...attributes, 'holdfast.outcome': outcome })
    if (reason !== undefined) losses.add(1, { ...attributes, 'holdfast.reason': reason })
  }

  #renewed(event: ObjectEvent, outcome: 'ok' | 'failed'): void {
    this.#instruments.renewals.add(1, { ...this.#attributes(event), 'holdfast.outcome': outcome })
  }
}

/** Clamps at 0: histograms reject negative values, and a lease may be renewed at the last moment. */
function seconds(ms: number): number {
  return Math.max(0, ms) / 1_000
}
