import type { Attributes, Counter, Histogram, Meter, Observable, UpDownCounter } from '@opentelemetry/api'

/** Buckets in seconds. Wait and hold times range from under a millisecond to minutes. */
const DURATION_BUCKETS = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300]
/** Buckets in seconds, finest where a renewal is late for the default 30 s watchdog. */
const SLACK_BUCKETS = [0.1, 0.5, 1, 2.5, 5, 7.5, 10, 15, 20, 30, 60, 300]

/** Everything that is measured. */
export interface Instruments {
  readonly waitTime: Histogram
  readonly holdTime: Histogram
  readonly acquisitions: SummedCounter
  readonly contentions: Counter
  readonly losses: Counter
  readonly renewals: Counter
  readonly slack: Histogram
  readonly held: SummedCounter
  readonly waiting: UpDownCounter
  readonly wakeups: Counter
  /** Records nothing: its callback signals that metrics are about to be collected. */
  readonly collectionHook: Observable
}

/** Makes the instruments, named by OpenTelemetry's rules: docs/metrics.md has the table. */
export function createInstruments(meter: Meter): Instruments {
  const counter = (name: string, unit: string, description: string): Counter =>
    meter.createCounter(`holdfast.lock.${name}`, { unit, description })
  const gauge = (name: string, unit: string, description: string): UpDownCounter =>
    meter.createUpDownCounter(`holdfast.lock.${name}`, { unit, description })
  const seconds = (name: string, buckets: number[], description: string): Histogram =>
    meter.createHistogram(`holdfast.lock.${name}`, {
      unit: 's',
      description,
      advice: { explicitBucketBoundaries: buckets },
    })
  return {
    waitTime: seconds('wait_time', DURATION_BUCKETS, 'Time from a call to its outcome'),
    holdTime: seconds(
      'hold_time',
      DURATION_BUCKETS,
      'Time from a grant to the end of the release, or to the loss',
    ),
    acquisitions: new SummedCounter(
      counter('acquisitions', '{acquisition}', 'Calls that got what they asked for'),
    ),
    contentions: counter('contentions', '{contention}', 'Calls that had to wait for others'),
    losses: counter('losses', '{loss}', 'Holds that ended before their release'),
    renewals: counter('renewals', '{renewal}', 'Renewals of leases, and attempts without an answer'),
    slack: seconds('renew.slack', SLACK_BUCKETS, 'Time that was left of a lease when it was renewed'),
    held: new SummedCounter(gauge('held', '{lock}', 'What this process holds')),
    waiting: gauge('waiting', '{call}', 'Calls of this process that wait for others'),
    wakeups: counter('wakeups', '{wakeup}', 'Waiters that tried again'),
    collectionHook: meter.createObservableGauge('holdfast.lock.look'),
  }
}

/** Batches increments, because a counter looks up the series for its attributes on every `add`. */
class SummedCounter {
  readonly #counter: Counter | UpDownCounter
  readonly #sums = new Map<Attributes, number>()

  constructor(counter: Counter | UpDownCounter) {
    this.#counter = counter
  }

  /** Like `Counter.add`. Attributes are compared by identity. */
  add(value: number, attributes: Attributes): void {
    this.#sums.set(attributes, (this.#sums.get(attributes) ?? 0) + value)
  }

  /** Writes the sums to the counter. */
  flush(): void {
    for (const [attributes, sum] of this.#sums) this.#counter.add(sum, attributes)
    this.#sums.clear()
  }
}
