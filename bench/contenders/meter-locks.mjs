// A typical metrics setup: `holdfast/otel` with a provider that is read once a minute.
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import { observeLocks } from '../../dist/otel.cjs'

/**
 * Enables metrics for all locks of this process. Returns an async function that shuts the metrics down. That
 * function rejects if no lock acquisition was recorded.
 */
export function meterLocks() {
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
  const reader = new PeriodicExportingMetricReader({ exporter })
  const provider = new MeterProvider({ readers: [reader] })
  observeLocks({ meter: provider.getMeter('bench'), tracer: false })
  return async () => {
    const { resourceMetrics } = await reader.collect()
    await provider.shutdown()
    const recordedMetrics = resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics)
    if (!recordedMetrics.some(({ descriptor }) => descriptor.name === 'holdfast.lock.acquisitions'))
      throw new Error('the metrics recorded no lock acquisition')
  }
}
