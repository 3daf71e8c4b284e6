/** Measures the heap memory per held lock, and checks that released locks do not leak memory. */
import { formatNumber, type Case } from '../support/case.js'
import type { Findings } from '../support/case.js'
import { check } from '../support/aims.js'
import { Worker } from '../support/processes.js'

const HELD_LOCK_COUNT = 10_000
const NAME_COUNT = 100_000
const MAX_BYTES_PER_NAME = 5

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
    const aimLabel = `a used name retains no memory (≤ ${MAX_BYTES_PER_NAME} bytes of noise)`
    const result = check(
      aimLabel,
      `${formatNumber(heapBytes.perName, 1)} bytes`,
      heapBytes.perName <= MAX_BYTES_PER_NAME,
    )
    return {
      aims: [result],
      tables: [{ title: 'Heap', columns: ['bytes'], rows }],
      charts: [],
      raw: heapBytes,
    }
  },
}
