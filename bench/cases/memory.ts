/** Measures the heap memory per held lock, and what released locks retain. */
import { formatNumber, type Case } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { Worker } from '../support/processes.js'

const HELD_LOCK_COUNT = 10_000
const NAME_COUNT = 100_000

export const memory: Case = {
  name: 'memory',
  title: 'Memory',
  description: `One process holds ${formatNumber(HELD_LOCK_COUNT)} locks, and then uses ${formatNumber(NAME_COUNT)} different names once each. The figures are heap sizes.`,
  async run({ server }): Promise<Findings> {
    await using worker = new Worker(['--expose-gc'])
    const jobInput = { url: server.url, held: HELD_LOCK_COUNT, names: NAME_COUNT }
    const heapBytes = (await worker.call('memory', 'run', jobInput)) as {
      perHeldLock: number
      perName: number
    }
    await server.send('FLUSHALL')
    const rows: readonly (readonly [string, string])[] = [
      ['a held lock', formatNumber(heapBytes.perHeldLock)],
      ['a used name', formatNumber(heapBytes.perName, 1)],
    ]
    return {
      aims: [],
      tables: [{ title: 'Heap', columns: ['bytes'], rows }],
      charts: [],
      raw: heapBytes,
    }
  },
}
