/** Metrics of one test, taken in by the real SDK. */
import type { Attributes } from '@opentelemetry/api'
import { DataPointType, MeterProvider, MetricReader, type Histogram } from '@opentelemetry/sdk-metrics'
import { onTestFinished } from 'vitest'
import { Holdfast, type HoldfastOptions } from '../../../src/index.js'
import { observeLocks, type ObserveOptions } from '../../../src/otel/index.js'

/** One series: of a histogram the count is its value. */
export interface Series {
  readonly attributes: Attributes
  readonly value: number
  readonly sum?: number | undefined
}

class Reader extends MetricReader {
  protected override onForceFlush(): Promise<void> {
    return Promise.resolve()
  }

  protected override onShutdown(): Promise<void> {
    return Promise.resolve()
  }
}

/** What was measured since the test began. */
export class Collected {
  readonly stop: () => void
  readonly #reader = new Reader()
  readonly #provider = new MeterProvider({ readers: [this.#reader] })

  constructor(options: ObserveOptions = {}) {
    this.stop = observeLocks({ meter: this.#provider.getMeter('test'), tracer: false, ...options })
    onTestFinished(async () => {
      this.stop()
      await this.#provider.shutdown()
    })
  }

  /** All metrics by the last part of their names, with their units. */
  async metrics(): Promise<
    ReadonlyMap<string, { readonly unit: string; readonly series: readonly Series[] }>
  > {
    const { resourceMetrics, errors } = await this.#reader.collect()
    if (errors.length > 0) throw new AggregateError(errors)
    const all = resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics)
    return new Map(
      all.map((metric) => {
        const { name, unit } = metric.descriptor
        const series = metric.dataPoints.map(({ attributes, value }) =>
          metric.dataPointType === DataPointType.HISTOGRAM
            ? { attributes, value: (value as Histogram).count, sum: (value as Histogram).sum }
            : { attributes, value: value as number },
        )
        return [name.replace('holdfast.lock.', ''), { unit, series }]
      }),
    )
  }

  /** The series of one metric that have these attributes; `of` leaves the common beginning of their names out. */
  async series(name: string, of: Readonly<Record<string, string>> = {}): Promise<readonly Series[]> {
    const { series = [] } = (await this.metrics()).get(name) ?? {}
    return series.filter(({ attributes }) =>
      Object.entries(of).every(([key, value]) => attributes[`holdfast.${key}`] === value),
    )
  }

  /** The sum of their values. */
  async total(name: string, of: Readonly<Record<string, string>> = {}): Promise<number> {
    return (await this.series(name, of)).reduce((sum, { value }) => sum + value, 0)
  }
}

/** A `Holdfast` on memory until the test is finished. */
export async function inMemory(options?: HoldfastOptions): Promise<Holdfast> {
  const holdfast = await Holdfast.connect('memory:', options)
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}
