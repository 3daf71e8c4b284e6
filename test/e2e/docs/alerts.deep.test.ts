/** Evaluates the shipped alerts and panels with Prometheus's own engine, on what the exporter serves for real calls. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { PrometheusExporter, PrometheusSerializer } from '@opentelemetry/exporter-prometheus'
import { MeterProvider } from '@opentelemetry/sdk-metrics'
import { expect, onTestFinished, test } from 'vitest'
import { ManualClock } from '../../../src/index.ts'
import { observeLocks } from '../../../src/otel/index.ts'
import { pause } from '../../../src/util/clock.ts'
import { ensurePromtool } from '../../../tools/servers/prometheus.mjs'
import { samplesOf } from '../../unit/otel/exposition.ts'
import { inMemory } from '../../unit/otel/metrics-collector.ts'

const SCRAPE_MINUTES = 5
const SCRAPES_PER_HOUR = 60 / SCRAPE_MINUTES
const pathOf = (file: string): string =>
  fileURLToPath(new URL(`../../../observability/${file}`, import.meta.url))

type Series = readonly { series: string; values: string }[]

function startScraper(
  metrics: RegExp,
  names: true | ((name: string) => string | undefined) = true,
): { scrape(): Promise<void>; series(): Series } {
  const exporter = new PrometheusExporter({ preventServerStart: true })
  const provider = new MeterProvider({ readers: [exporter] })
  const stop = observeLocks({ meter: provider.getMeter('holdfast'), tracer: false, names })
  onTestFinished(() => (stop(), provider.shutdown()))
  const valuesBySeries = new Map<string, (number | '_')[]>()
  let scrapeCount = 0
  return {
    async scrape() {
      const text = new PrometheusSerializer().serialize((await exporter.collect()).resourceMetrics)
      for (const { name, labels, value } of samplesOf(text, { job: 'app' })) {
        if (!metrics.test(name)) continue
        const pairs = Object.entries(labels).filter(([label]) => label !== '__name__')
        const series = `${name}{${pairs.map(([label, text]) => `${label}="${text}"`).join()}}`
        valuesBySeries.set(series, [
          ...(valuesBySeries.get(series) ?? Array<'_'>(scrapeCount).fill('_')),
          value,
        ])
      }
      scrapeCount += 1
    },
    series: () => [...valuesBySeries].map(([series, values]) => ({ series, values: values.join(' ') })),
  }
}

async function evaluate(series: Series, interval: string, expectations: readonly object[]): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-alerts-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const tests = [{ interval, input_series: series, promql_expr_test: expectations }]
  const file = join(folder, 'tests.json')
  writeFileSync(
    file,
    JSON.stringify({
      rule_files: [pathOf('prometheus-alerts.yaml')],
      evaluation_interval: interval,
      tests,
    }),
  )
  const { stdout } = await promisify(execFile)(await ensurePromtool(), ['test', 'rules', file])
  expect(stdout).toContain('SUCCESS')
}

/**
 * Scrapes 28 hours of hourly jobs, from the epoch, where promtool's clock starts. `healthy` always succeeds, `flaky`
 * fails in hour 5, `stopped` is called only once, and `unstartable` is refused in its only call, in hour 10. `crashed`
 * never records an end, `retired` is reset in hour 1, and `coordinated` cannot record a success.
 */
async function scrapeJobs(): Promise<Series> {
  const scraper = startScraper(/^holdfast_job/)
  const clock = new ManualClock(1)
  const holdfast = await inMemory({ clock })
  const coordinator = holdfast.cronCoordinator()
  const key = `coordinated:${new Date(0).toJSON()}`
  await coordinator.shouldRun(key)
  await coordinator.onComplete(key)
  await coordinator.shouldRun(key)
  await new Promise((started) => void holdfast.once('crashed', { at: 0 }, () => new Promise(started)))
  await holdfast.lock('crashed').forceRelease()
  for (let scrape = 0; scrape <= 28 * SCRAPES_PER_HOUR; scrape++) {
    const [hour, at] = [scrape / SCRAPES_PER_HOUR, clock.wall()]
    const calls = [
      Number.isInteger(hour) && holdfast.once('healthy', { at }, () => 0),
      Number.isInteger(hour) &&
        holdfast.once('flaky', { at }, () => hour === 5 && Promise.reject(new Error())),
      hour === 0 && holdfast.once('stopped', { at }, () => 0),
      hour === 0 && holdfast.once('crashed', { at: 0 }, () => 0),
      hour === 0 && holdfast.once('retired', { at }, () => 0),
      hour === 1 && holdfast.resetJob('retired'),
      hour === 10 && holdfast.once('unstartable', { at: 2 * at }, () => 0),
    ]
    await Promise.allSettled(calls.filter((call) => call !== false))
    await scraper.scrape()
    await clock.advance(SCRAPE_MINUTES * 60_000)
  }
  return scraper.series()
}

function firing(time: string, alert: string, ...names: readonly string[]): object {
  return {
    expr: `count by (holdfast_lock_name) (ALERTS{alertname="${alert}", alertstate="firing"})`,
    eval_time: time,
    exp_samples: names.map((name) => ({ labels: `{holdfast_lock_name="${name}"}`, value: 1 })),
  }
}

function panelShows(title: string, time: string, valuesByName: Readonly<Record<string, number>>): object {
  const { panels } = JSON.parse(readFileSync(pathOf('grafana-board.json'), 'utf8')) as {
    panels: { title: string; targets: { expr: string }[] }[]
  }
  const expr = panels.find((panel) => panel.title === title)?.targets[0]?.expr.replace('$job', 'app')
  const samples = Object.entries(valuesByName).map(([name, value]) => ({
    labels: `{holdfast_lock_name="${name}"}`,
    value,
  }))
  return { expr: `round(${String(expr)})`, eval_time: time, exp_samples: samples }
}

test(
  'the alerts and panels show a failed run, a failure to start and a missed run',
  { timeout: 180_000 },
  async () => {
    const expectations = [
      firing('4h30m', 'HoldfastJobFailed'),
      firing('5h30m', 'HoldfastJobFailed', 'flaky'),
      firing('10h30m', 'HoldfastJobFailed', 'unstartable'),
      firing('12h', 'HoldfastJobFailed'),
      firing('25h', 'HoldfastJobMissed'),
      firing('27h', 'HoldfastJobMissed', 'stopped', 'crashed'),
      panelShows('Time since a job last succeeded', '5h30m', {
        healthy: 1_800,
        flaky: 5_400,
        stopped: 19_800,
      }),
      panelShows('Failed job runs', '5h30m', {
        healthy: 0,
        flaky: 1,
        stopped: 0,
        crashed: 0,
        retired: 0,
        coordinated: 0,
      }),
    ]
    await evaluate(await scrapeJobs(), `${SCRAPE_MINUTES}m`, expectations)
  },
)

test(
  'a hung holder with waiters fires an alert until it releases, unlike a leader or a busy lock',
  { timeout: 180_000 },
  async () => {
    const scraper = startScraper(
      /^holdfast_lock_(held|waiting|contentions|hold_time_sum)/,
      (name) => name.split(':')[0],
    )
    const clock = new ManualClock(1)
    const holdfast = await inMemory({ clock, longWait: 0 })
    const work = (seconds: number) => () => pause(clock, seconds * 1_000, false)
    const hang = work(12 * 60)
    void Promise.allSettled([
      ...['awaited', 'timed-out', 'orders:stuck', 'unwanted'].map((name) => holdfast.lock(name).using(hang)),
      ...['awaited', 'orders:stuck'].map((name) => holdfast.lock(name).using(work(1))),
      holdfast.readWriteLock('reader').read.using(hang),
      holdfast.readWriteLock('reader').write.using(work(1)),
      ...Array.from({ length: 3 }, () => holdfast.leader('leader').run(hang)),
      ...Array.from({ length: 300 }, () => holdfast.lock('busy').using(work(3))),
      ...Array.from({ length: 10 }, () => holdfast.lock('slow').using(work(120))),
    ])
    for (let scrape = 0; scrape <= 28; scrape++) {
      await scraper.scrape()
      void Promise.allSettled([
        holdfast.lock('timed-out').using({ waitTime: 1_000 }, work(1)),
        holdfast.lock(`orders:${scrape}`).using(work(5)),
      ])
      await clock.advance(30_000)
    }
    const stuck = ['awaited', 'timed-out', 'orders', 'reader']
    await evaluate(scraper.series(), '30s', [
      ...['4m', '13m'].map((time) => firing(time, 'HoldfastLockStuck')),
      ...['7m', '9m', '11m'].map((time) => firing(time, 'HoldfastLockStuck', ...stuck)),
    ])
  },
)
