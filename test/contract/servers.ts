/** Starts the servers of a suite, and puts them on the simulated network. */
import { afterAll, beforeAll, beforeEach } from 'vitest'
import { currentSimulation, outside } from '../sim/core/simulation.ts'
import { simulateEachTest } from '../sim/each-test.ts'
import { SimulatedPostgres, startPostgresForSimulation } from '../sim/stores/postgres.ts'
import type { SpareBackends } from '../sim/stores/postgres-backend.ts'
import { SimulatedRedis } from '../sim/stores/redis.ts'
import { simulateSqlite } from '../sim/stores/sqlite.ts'
import type { DatabaseServer } from '../support/databases/server.ts'
import { RespConnection } from '../support/resp-connection.ts'
import type { RedisServer } from '../support/server.ts'

const START_TIMEOUT_MS = 120_000

/** Starts something before the tests of the enclosing `describe` block, and disposes of it after them. */
export function startForSuite<T extends AsyncDisposable>(start: () => Promise<T>): () => T {
  let started: T | undefined
  beforeAll(async () => {
    started = await start()
  }, START_TIMEOUT_MS)
  afterAll(() => started?.[Symbol.asyncDispose]())
  return () => {
    if (started === undefined) throw new Error('this is only available while the tests run')
    return started
  }
}

/** The Redis servers that a simulation connects to. */
export interface RedisServers {
  readonly primaries: readonly RedisServer[]
  /** The Sentinels, and the replicas of a cluster. */
  readonly others?: readonly RedisServer[]
  readonly isCluster?: boolean
}

/** Removes the keys and scripts of earlier tests, so that they cannot change how a test runs. */
async function reset({ port }: RedisServer): Promise<void> {
  await using connection = await RespConnection.open(port)
  await Promise.all([connection.send('FLUSHALL'), connection.send('SCRIPT', 'FLUSH')])
}

/** Runs each test of the enclosing `describe` block in a simulation, with these servers. */
export function simulateRedis(servers: () => RedisServers): void {
  simulateEachTest()
  beforeEach(async () => {
    const { primaries, others = [], isCluster = false } = servers()
    await outside(() => Promise.all(primaries.map(reset)))
    const nodes = [...primaries, ...others].map(
      ({ port }, i) => new SimulatedRedis(currentSimulation(), port, `redis ${i}`),
    )
    for (const node of nodes) {
      node.hasHealthyReplicas = true
      if (isCluster) node.clusterNodes = nodes
    }
  })
}

/** Starts PostgreSQL, and runs each test of the enclosing `describe` block in a simulation with it. */
export function simulatePostgres(): () => DatabaseServer {
  const server = startForSuite(startPostgresForSimulation)
  simulateEachTest()
  const spares: SpareBackends = []
  beforeEach(() => new SimulatedPostgres(currentSimulation(), server().port, spares))
  return server
}

/** Runs each test of the enclosing `describe` block in a simulation that includes the SQLite files. */
export function simulateLockFiles(): void {
  simulateEachTest()
  beforeEach(() => simulateSqlite(currentSimulation()))
}
