/** Measures free locks on servers that are a millisecond away, where round trips decide the speed. */
import {
  LOCK,
  LOCK_USING,
  onDatabase,
  REDIS_SEMAPHORE,
  withPipelining,
  type Contender,
} from '../contenders/index.mjs'
import type { BenchContext, Case } from '../support/case.ts'
import { DATABASES, urlOf, type Database } from '../support/databases.ts'
import { measurePairs } from '../support/pairs.ts'
import { startRelay } from '../support/relay.ts'
import type { Table } from '../support/table.ts'

const ROUND_TRIP_MS = 1

async function measureThroughRelay(
  bench: BenchContext,
  url: string,
  contenders: readonly Contender[],
): Promise<Table> {
  using relay = await startRelay(url, ROUND_TRIP_MS)
  return await measurePairs(bench, contenders, {
    url: relay.url,
    callers: [1, 16, 64],
    newNames: true,
    isSlow: true,
  })
}

async function measureDatabase(bench: BenchContext, { client, start }: Database): Promise<Table> {
  await using server = await start()
  const { lock, sessionLock, verrou } = onDatabase(client)
  return await measureThroughRelay(bench, urlOf(server), [
    lock,
    { ...LOCK_USING, client },
    sessionLock,
    verrou,
  ])
}

export const latency: Case = {
  name: 'latency',
  title: 'A server one millisecond away',
  description: `A relay adds ${ROUND_TRIP_MS} ms to each round trip, and each call uses a new name. On Redis, a batch and a
pipeline both take one round trip, which is most of the time. The databases have their default durability. Holdfast has its
default of three connections to them and the others have 16, which limits the built-in locks to 16 holders.`,
  workloads: [
    {
      title: `Redis, ${ROUND_TRIP_MS} ms away`,
      measure: (bench) =>
        measureThroughRelay(bench, bench.server.url, [LOCK, LOCK_USING, ...withPipelining(REDIS_SEMAPHORE)]),
    },
    ...DATABASES.map((database) => ({
      title: `${database.name}, ${ROUND_TRIP_MS} ms away`,
      measure: (bench: BenchContext) => measureDatabase(bench, database),
    })),
  ],
}
