/** Measures the time and heap that loading Holdfast takes, and the size of the package. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type BenchContext, type Case, formatNumber, formatEstimate } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atMost } from '../support/aims.js'
import { Worker } from '../support/processes.js'
import { estimate } from '../support/statistics.js'

const ROUND_MULTIPLIER = 4
const KIB = 1_024

interface StartUpCost {
  readonly clientMs: number
  readonly oursMs: number
  readonly lockMs: number
  readonly clientHeap: number
  readonly oursHeap: number
}

async function measureInFreshProcess(
  { server }: BenchContext,
  name: 'client' | 'ours',
): Promise<Partial<StartUpCost>> {
  await using worker = new Worker(['--expose-gc'])
  return (await worker.call('start', name, { url: server.url })) as Partial<StartUpCost>
}

async function measureStartUp(bench: BenchContext): Promise<StartUpCost> {
  return {
    ...(await measureInFreshProcess(bench, 'client')),
    ...(await measureInFreshProcess(bench, 'ours')),
  } as StartUpCost
}

interface PackageSize {
  readonly size: number
  readonly unpackedSize: number
}

/** Returns the size of the package that npm would publish. */
async function measurePackageSize(): Promise<PackageSize> {
  const cwd = fileURLToPath(new URL('../..', import.meta.url))
  const args = ['pack', '--dry-run', '--json', '--ignore-scripts', '--no-update-notifier']
  const { stdout } = await promisify(execFile)('npm', args, { cwd, maxBuffer: 2 ** 26 })
  const [packageInfo] = Object.values(JSON.parse(stdout) as Record<string, PackageSize>)
  if (packageInfo === undefined) throw new Error('npm pack reported no package')
  return packageInfo
}

export const startUp: Case = {
  name: 'start',
  title: 'Start-up',
  description:
    'One fresh process imports ioredis. Another imports Holdfast first and later calls `new Holdfast(client)`. The figure is the ratio of their elapsed times.',
  async run(bench): Promise<Findings> {
    const startUpCosts: StartUpCost[] = []
    for (let round = 0; round < bench.rounds * ROUND_MULTIPLIER; round++)
      startUpCosts.push(await measureStartUp(bench))
    const formatField = (field: keyof StartUpCost, unitDivisor = 1, decimals = 1): string => {
      return formatEstimate(estimate(startUpCosts.map((cost) => cost[field] / unitDivisor)), decimals)
    }
    const { size, unpackedSize } = await measurePackageSize()
    const rows: readonly (readonly [string, string])[] = [
      ['import of ioredis, ms', formatField('clientMs')],
      ['import of Holdfast and `new Holdfast(client)`, ms', formatField('oursMs')],
      ['the first lock, ms', formatField('lockMs')],
      ['heap of ioredis, KiB', formatField('clientHeap', KIB, 0)],
      ['heap of Holdfast, KiB', formatField('oursHeap', KIB, 0)],
      ['package, KiB', formatNumber(size / KIB)],
      ['package when unpacked, with source maps, KiB', formatNumber(unpackedSize / KIB)],
    ]
    const loadTimeRatio = estimate(startUpCosts.map(({ oursMs, clientMs }) => oursMs / clientMs))
    return {
      aims: [atMost('`import` plus `new Holdfast(client)` ≤ 1 × importing ioredis', loadTimeRatio, 1)],
      tables: [{ title: 'A fresh process', columns: ['median (95 % CI)'], rows }],
      charts: [],
      raw: { starts: startUpCosts, size, unpackedSize },
    }
  },
}
