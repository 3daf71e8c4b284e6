/**
 * Runs the contract suites of the releases before e1316e93 on the simulator. They were written for real time, on which
 * a pause of the process ends their leases of 30 to 100 ms.
 */
import { beforeEach, describe, onTestFinished, test } from 'vitest'
import { simulateLockFiles, simulatePostgres, simulateRedis, startForSuite } from '../../contract/servers.js'
import { simulateEachTest } from '../../sim/each-test.js'
import type { RedisServer } from '../../support/server.js'
import { importOfRelease, suiteOfRelease } from './suites-of-release.js'

interface Environment {
  end(): Promise<void>
}

interface Deployment extends AsyncDisposable {
  readonly primaries: readonly RedisServer[]
}

type Open = () => Promise<Environment>

/** What these releases export from test/contract, under the names of 6cf754c3. */
interface Exports {
  readonly Harness: new (open: Open, options: object) => object
  readonly SUITES: Readonly<Record<string, (harness: object, depth: string) => void>>
  readonly PLAN: Readonly<Record<string, readonly string[]>>
  readonly CLIENTS: Readonly<Record<'ioredis 6', object>>
  readonly TOPOLOGIES: Readonly<Record<'single' | 'cluster', () => Promise<Deployment>>>
  readonly POOLS: { readonly pg: (url: string) => unknown }
  readonly redisEnvironment: (client: object, start: () => Promise<Deployment>) => Promise<Environment>
  readonly sqlEnvironment: (start: () => Promise<AsyncDisposable>) => Promise<Environment>
  readonly redLockRedisEnvironment: (client: object, size: number) => Promise<Environment>
  readonly redLockSuite: (open: Open) => void
  readonly redLockFiveServersSuite: (open: Open) => void
}

/** The file of each export in 6cf754c3, and its file and name in the earlier releases if those differ. */
const PLACES: Readonly<Record<keyof Exports, readonly [file: string, oldFile?: string, oldName?: string]>> = {
  Harness: ['harness', 'world', 'Stage'],
  SUITES: ['suites'],
  PLAN: ['plan'],
  CLIENTS: ['clients'],
  TOPOLOGIES: ['topologies'],
  POOLS: ['sql-contracts', 'over-database'],
  redisEnvironment: ['redis-environment', 'redis-world', 'redisWorld'],
  sqlEnvironment: ['sql-environment', 'sql-world', 'sqlWorld'],
  redLockRedisEnvironment: ['red-lock-environment', 'red-world', 'redServers'],
  redLockSuite: ['red-lock.suite'],
  redLockFiveServersSuite: ['red-lock-five-servers.suite', 'red-five.suite', 'redFiveSuite'],
}

async function load<Name extends keyof Exports>(commit: string, name: Name): Promise<Exports[Name]> {
  const [file, oldFile = file, oldName = name] = PLACES[name]
  const isOld = commit !== '6cf754c3'
  const module = await importOfRelease<Exports>(commit, `contract/${isOld ? oldFile : file}`)
  return module[(isOld ? oldName : name) as Name]
}

/** Declares the contracts on Redis with ioredis: each object on one server, or on a cluster if the release did so. */
export function contractsOnRedis(commit: string): void {
  suiteOfRelease(commit, 'contracts on Redis', async () => {
    const client = (await load(commit, 'CLIENTS'))['ioredis 6']
    for (const topology of ['single', 'cluster'] as const)
      describe(`${topology} topology`, async () => {
        const cluster = topology === 'cluster'
        const deployment = startForSuite((await load(commit, 'TOPOLOGIES'))[topology])
        simulateRedis(() => ({ ...deployment(), others: replicasOf(deployment()), isCluster: cluster }))
        const open = await load(commit, 'redisEnvironment')
        const borrow = () => Promise.resolve({ ...deployment(), ...NOT_DISPOSED })
        // The second column of the plan is ioredis 6.
        const objects = Object.entries(await load(commit, 'PLAN')).flatMap(([object, [, planned]]) =>
          (planned === 'cluster') === cluster ? object : [],
        )
        await declareSuites(commit, objects, () => open(client, borrow), { cluster })
      })
    describe('independent servers', async () => {
      simulateEachTest()
      const open = await load(commit, 'redLockRedisEnvironment')
      const suites = [
        [3, await load(commit, 'redLockSuite')],
        [5, await load(commit, 'redLockFiveServersSuite')],
      ] as const
      for (const [size, suite] of suites)
        describe(`${size}`, () => suite(reopenedForEachTest(() => open(client, size))))
    })
  })
}

/** Declares the contracts on PostgreSQL with pg. */
export function contractsOnPostgres(commit: string): void {
  suiteOfRelease(commit, 'contracts on PostgreSQL', async () => {
    const server = simulatePostgres()
    const { pg } = await load(commit, 'POOLS')
    await declareSqlSuites(commit, () => ({ openPool: () => pg(server().url), ...NOT_DISPOSED }))
  })
}

/** Declares the contracts on SQLite. */
export function contractsOnSqlite(commit: string): void {
  suiteOfRelease(commit, 'contracts on SQLite', async () => {
    simulateLockFiles()
    const { TempLockFile } = await importOfRelease<{ TempLockFile: new () => AsyncDisposable }>(
      commit,
      'stores/sql/sqlite/lock-file',
    )
    await declareSqlSuites(commit, () => new TempLockFile())
  })
}

/** SQL stores have no `watch`, and the other two send only the operations of the plain lock. */
const NOT_ON_SQL = ['watch', 'spin', 'group']

const NOT_DISPOSED: AsyncDisposable = { [Symbol.asyncDispose]: () => Promise.resolve() }

function replicasOf(deployment: Deployment): readonly RedisServer[] {
  const { listening, pubSubNodes } = deployment as { listening?: RedisServer[]; pubSubNodes?: RedisServer[] }
  return (pubSubNodes ?? listening ?? []).filter((node) => !deployment.primaries.includes(node))
}

async function declareSqlSuites(commit: string, deploy: () => AsyncDisposable): Promise<void> {
  const open = await load(commit, 'sqlEnvironment')
  const objects = Object.keys(await load(commit, 'SUITES')).filter((object) => !NOT_ON_SQL.includes(object))
  await declareSuites(commit, objects, () => open(() => Promise.resolve(deploy())), { redis: false })
}

async function declareSuites(commit: string, objects: readonly string[], open: Open, options: object) {
  const [Harness, suites] = [await load(commit, 'Harness'), await load(commit, 'SUITES')]
  // The suites still allow for the latency of a real store, but their slow tests need not run side by side.
  const harness = Object.assign(new Harness(reopenedForEachTest(open), { ...options, realTime: true }), {
    slow: (name: string, body: () => Promise<void>) => test(name, body),
    slowTests: () => undefined,
    declareSlowTests: () => undefined,
  })
  // Only 6cf754c3 can leave out the tests that the other lock types share with the plain lock.
  for (const object of objects) suites[object]?.(harness, object === 'lock' ? 'complete' : 'store')
}

/**
 * A release opens one environment for a whole suite, but simulated connections end with their test. The result stands
 * for the running test's own environment, and in `beforeAll` and `afterAll` for one on real time.
 */
function reopenedForEachTest(open: Open): Open {
  let current: Environment | undefined
  beforeEach(async () => {
    const environment = (current = await open())
    onTestFinished(() => {
      current = undefined
      return environment.end()
    })
  })
  return async () =>
    new Proxy(await open(), { get: (shared, key): unknown => Reflect.get(current ?? shared, key) })
}
