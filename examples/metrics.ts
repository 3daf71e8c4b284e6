// Exports lock metrics to Prometheus through OpenTelemetry. Five workers contend for one lock, and the metrics
// endpoint reports their acquisitions.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { PrometheusExporter } from '@opentelemetry/exporter-prometheus'
import { MeterProvider } from '@opentelemetry/sdk-metrics'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'
import { observeLocks } from 'holdfast/otel'

// Serve the metrics from this program's HTTP server instead of starting the exporter's.
const exporter = new PrometheusExporter({ preventServerStart: true })
const server = createServer((request, response) => {
  exporter.getMetricsRequestHandler(request, response)
})
const provider = new MeterProvider({ readers: [exporter] })
// Label `lock:orders:42` as `orders`, to keep the label cardinality low.
observeLocks({
  meter: provider.getMeter('holdfast'),
  names: (name) => name.replace(/^lock:/, '').split(':')[0],
})

const redis = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379')
const holdfast = createHoldfast(redis)

try {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await Promise.all([1, 2, 3, 4, 5].map(() => holdfast.lock('lock:orders:42').using(() => sleep(20))))

  const { port } = server.address() as AddressInfo
  const metricsText = await (await fetch(`http://127.0.0.1:${String(port)}/metrics`)).text()
  const counterLines = metricsText.match(/^holdfast_lock_(acquisitions|contentions)_total.*$/gm) ?? []
  console.log(counterLines.join('\n'))
  if (!counterLines.some((line) => line.endsWith(' 5'))) throw new Error('Not every acquisition was counted')
} finally {
  await holdfast.close()
  redis.disconnect()
  server.close()
  server.closeAllConnections()
  await provider.shutdown()
}
