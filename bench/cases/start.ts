/** Measures the time and heap that loading Holdfast takes, and the size of the package. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { type Bench, type Case, digits, interval } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { atMost } from '../support/claims.js'
import { Worker } from '../support/processes.js'
import { estimate } from '../support/statistics.js'

const MORE_ROUNDS = 4
const KIB = 1_024

interface Start {
  readonly clientMs: number
  readonly oursMs: number
  readonly lockMs: number
  readonly clientHeap: number
  readonly oursHeap: number
}

async function inFreshProcess({ server }: Bench, name: 'client' | 'ours'): Promise<Partial<Start>> {
  await using worker = new Worker(['--expose-gc'])
  return (await worker.call('start', name, { url: server.url })) as Partial<Start>
}

async function start(bench: Bench): Promise<Start> {
  return { ...(await inFreshProcess(bench, 'client')), ...(await inFreshProcess(bench, 'ours')) } as Start
}

interface Pack {
  readonly size: number
  readonly unpackedSize: number
}

/** Returns the size of the package that npm would publish. */
async function pack(): Promise<Pack> {
  const cwd = fileURLToPath(new URL('../..', import.meta.url))
  const args = ['pack', '--dry-run', '--json', '--ignore-scripts', '--no-update-notifier']
  const { stdout } = await promisify(execFile)('npm', args, { cwd, maxBuffer: 2 ** 26 })
  const [found] = Object.values(JSON.parse(stdout) as Record<string, Pack>)
  if (found === undefined) throw new Error('npm pack reported no package')
  return found
}

export const startUp: Case = {
  name: 'start',
  title: 'Start-up',
  about:
    'One fresh process imports ioredis. Another imports Holdfast first and later calls `new Holdfast(client)`. The figure is the ratio of their elapsed times.',
  async run(bench): Promise<Findings> {
    const starts: Start[] = []
    for (let round = 0; round < bench.rounds * MORE_ROUNDS; round++) starts.push(await start(bench))
    const of = (what: keyof Start, unit = 1, places = 1): string => {
      return interval(estimate(starts.map((one) => one[what] / unit)), places)
    }
    const { size, unpackedSize } = await pack()
    const rows: readonly (readonly [string, string])[] = [
      ['import of ioredis, ms', of('clientMs')],
      ['import of Holdfast and `new Holdfast(client)`, ms', of('oursMs')],
      ['the first lock, ms', of('lockMs')],
      ['heap of ioredis, KiB', of('clientHeap', KIB, 0)],
      ['heap of Holdfast, KiB', of('oursHeap', KIB, 0)],
      ['package, KiB', digits(size / KIB)],
      ['package when unpacked, with source maps, KiB', digits(unpackedSize / KIB)],
    ]
    const found = estimate(starts.map(({ oursMs, clientMs }) => oursMs / clientMs))
    return {
      claims: [atMost('`import` plus `new Holdfast(client)` ≤ 1 × importing ioredis', found, 1)],
      tables: [{ title: 'A fresh process', columns: ['median (95 % CI)'], rows }],
      charts: [],
      raw: { starts, size, unpackedSize },
    }
  },
}
