/** A program written for c80bc81, using what it added to c336cac. Its argument is the address of Redis or PostgreSQL. */
import assert from 'node:assert/strict'
import { subscribe } from 'node:diagnostics_channel'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node'
import {
  ClosedError,
  Holdfast,
  LeaseLostError,
  type AcquireGrantedEvent,
  type LockInUse,
  type Term,
} from 'holdfast'
import { observeLocks } from 'holdfast/otel'
import pg from 'pg'

const url = String(process.argv[2])
const onDatabase = url.startsWith('postgres')
const holdfast = await Holdfast.connect(url, {
  identity: { name: 'billing', version: '1.2.3', host: 'host-1' },
  nesting: 'within',
  lazyResults: 'error',
  longWait: 0,
  ...(onDatabase ? { table: 'program_locks', createTable: true, connections: 2 } : {}),
})

async function step(name: string, body: () => Promise<void>): Promise<void> {
  await body()
  console.log(name)
}

await step('leaders', async () => {
  const leader = holdfast.leader('scheduler')
  assert.equal(await leader.current(), undefined)
  const term: Term = await leader.campaign({ waitTime: 60_000 })
  assert.equal((await leader.current())?.token, term.token)
  const changes = leader.observe({ pollInterval: 50 })
  const first = await changes.next()
  assert.equal(first.done === true ? undefined : first.value?.owner, term.owner)
  assert.equal(await term.resign(), 'released')
  assert.deepEqual(await changes.next(), { done: false, value: undefined })
  await changes.return?.()
  assert.ok(await leader.run(({ token, signal }) => token > term.token && !signal.aborted))
})

await step('inspection', async () => {
  const lock = holdfast.lock('orders:1')
  assert.equal(await lock.holder(), undefined)
  await using lease = await lock.acquire()
  const holder = await lock.holder()
  assert.deepEqual([holder?.owner, holder?.holdCount], [lease.owner, 1])
  assert.deepEqual(
    [holder?.process?.name, holder?.process?.version, holder?.process?.host],
    ['billing', '1.2.3', 'host-1'],
  )
  const inUse: LockInUse[] = []
  for await (const one of holdfast.locks({ pattern: 'orders:*' })) inUse.push(one)
  assert.deepEqual(
    inUse.map(({ name, type, holders, queue }) => [name, type, holders[0]?.owner, queue]),
    [['orders:1', 'lock', lease.owner, []]],
  )
  assert.deepEqual(
    holdfast.held().map(({ name, state }) => [name, state]),
    [['orders:1', 'held']],
  )
  assert.equal(holdfast.stats().queues, holdfast.stats().contests)
})

await step('stored values', async () => {
  const events: AcquireGrantedEvent[] = []
  subscribe('holdfast:acquire:granted', (event) => events.push(event as AcquireGrantedEvent))
  const ledger = holdfast.fencedLock('ledger')
  assert.equal(await ledger.raiseToken(100), 100)
  assert.equal(await ledger.using(({ token }) => token), 101)
  assert.deepEqual(
    events.map(({ type, token, engine, call }) => [type, token, typeof engine, typeof call]),
    [['fencedLock', 101, 'string', 'object']],
  )
  assert.equal(await holdfast.countDownLatch('parts').trySetCount(2, { ttl: 600_000 }), true)
  for (const semaphore of [holdfast.semaphore('slots'), holdfast.permitSemaphore('downloads')]) {
    await semaphore.trySet(2)
    assert.deepEqual([await semaphore.delete(), await semaphore.delete()], [true, false])
  }
})

await step('options', async () => {
  const nests = (lock: ReturnType<Holdfast['lock']>) =>
    lock.using(async () => (await lock.tryUsing(() => 0)).acquired)
  assert.equal(await nests(holdfast.lock('outer')), false)
  assert.equal(await nests(holdfast.lock('outer', { nesting: 'context' })), true)
  const job = holdfast.lock('job')
  await assert.rejects(
    job.using({ minHold: 600_000, minHoldOnError: false }, () => Promise.reject(new Error('failed'))),
    /failed/,
  )
  assert.equal(await job.isLocked(), false)
})

if (onDatabase)
  await step('confirm', async () => {
    const client = new pg.Client(url)
    await client.connect()
    const lock = holdfast.lock('accounts')
    const lease = await lock.acquire()
    const confirm = async () => {
      await client.query('BEGIN')
      await lease.confirm((text) => client.query(text)).finally(() => client.query('COMMIT'))
    }
    await confirm()
    await lock.forceRelease()
    await assert.rejects(confirm(), LeaseLostError)
    await client.end()
  })

await step('otel', async () => {
  const [metrics, spans] = [
    new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE),
    new InMemorySpanExporter(),
  ]
  const meters = new MeterProvider({ readers: [new PeriodicExportingMetricReader({ exporter: metrics })] })
  const tracers = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] })
  const stop = observeLocks({ meter: meters.getMeter('app'), tracer: tracers.getTracer('app'), names: true })
  await holdfast.lock('observed').using(() => undefined)
  await Promise.all([meters.forceFlush(), tracers.forceFlush()])
  const all = metrics
    .getMetrics()
    .flatMap(({ scopeMetrics }) => scopeMetrics.flatMap((scope) => scope.metrics))
  const point = all.find(({ descriptor }) => descriptor.name === 'holdfast.lock.acquisitions')?.dataPoints[0]
  assert.deepEqual([point?.value, point?.attributes['holdfast.lock.name']], [1, 'observed'])
  assert.ok(
    spans.getFinishedSpans().some(({ attributes }) => attributes['holdfast.lock.name'] === 'observed'),
  )
  stop()
  await meters.shutdown()
})

await step('closing', async () => {
  assert.equal(holdfast.closing.aborted, false)
  await holdfast.close({ drain: 0 })
  assert.ok(holdfast.closing.reason instanceof ClosedError)
})
