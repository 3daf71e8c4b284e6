/** Prints how many bytes each free lock adds to V8's old generation. Takes a client library and an address. */
import { GCProfiler, type GCProfilerResult } from 'node:v8'
import postgres from 'postgres'
import { createHoldfast } from '../../../src/index.ts'

const CALLERS = 16
const LOCKS_PER_ROUND = 2_000
const [library, url = ''] = process.argv.slice(2)
const holdfast = createHoldfast(library === 'postgres' ? postgres(url) : url, { commandTimeout: 30_000 })

const oldBytesOf = ({ heapSpaceStatistics }: GCProfilerResult['statistics'][number]['afterGC']) =>
  heapSpaceStatistics.find(({ spaceName }) => spaceName === 'old_space')?.spaceUsedSize ?? NaN

async function promotedBytesPerLock(round: number | string) {
  const profiler = new GCProfiler()
  profiler.start()
  let count = 0
  const runCaller = async () => {
    while (count < LOCKS_PER_ROUND) await holdfast.lock(`free:${round}:${count++}`).using(() => undefined)
  }
  await Promise.all(Array.from({ length: CALLERS }, runCaller))
  gc?.({ type: 'minor' })
  const scavenges = profiler.stop().statistics.filter(({ gcType }) => gcType === 'Scavenge')
  if (scavenges.length === 0) throw new Error('The profiler reported no collection of the young generation')
  const bytes = scavenges.map(({ beforeGC, afterGC }) => oldBytesOf(afterGC) - oldBytesOf(beforeGC))
  return bytes.reduce((sum, added) => sum + Math.max(0, added), 0) / LOCKS_PER_ROUND
}

await promotedBytesPerLock('warm-up')
// As in a process that has run for a while, the instance's maps are now in the old generation.
gc?.()
gc?.()
const rounds = []
for (let round = 0; round < 3; round++) rounds.push(await promotedBytesPerLock(round))
console.log(Math.round(rounds.sort((a, b) => a - b)[1] ?? NaN))
await holdfast.close()
