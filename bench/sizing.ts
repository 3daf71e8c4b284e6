// `npm run bench:sizing`: measures the CPU time and memory that locks cost a server, for docs/deploy.md.
// Server configurations are compared in interleaved rounds.
import { Redis } from 'ioredis'
import { Holdfast, type HoldfastOptions } from '../src/index.js'
import { makeCertificates } from '../test/support/access.js'
import { startReplicas } from '../test/support/replicas.js'
import { startRedis, type RedisServer } from '../test/support/server.js'
import { verify, verifyTtl } from './support/verify.mjs'
import { commandsExecuted, cpuTimeMicros } from './support/server-stats.js'
import { median } from './support/statistics.js'

const ROUNDS = 7
const SLICE_MS = 500
const HELD_LOCKS = 10_000
const WAITERS = 1_000
const WATCHDOG_MS = 3_000
const HOLD_MS = 9_000
const SECOND_MS = 1_000

interface Setup extends AsyncDisposable {
  readonly name: string
  readonly server: RedisServer
  readonly holdfast: Holdfast
  /** Patterns that the server's INFO matches once the setting has been used. */
  readonly infoPatterns: readonly RegExp[]
}

interface Rate {
  readonly perSecond: number
  readonly serverMicros: number
}

async function usedMemory(server: RedisServer): Promise<number> {
  return Number(/^used_memory:(\d+)/m.exec(String(await server.send('INFO', 'memory')))?.[1])
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

function createSetup(name: string, server: RedisServer, setupOptions: SetupOptions = {}): Setup {
  const { tls, options, resource = server, infoPatterns = [] } = setupOptions
  const client = new Redis({ port: server.port, host: '127.0.0.1', ...(tls && { tls }) })
  const holdfast = new Holdfast(client, options)
  const dispose = async (): Promise<void> => {
    await holdfast.close({ drain: 0 })
    client.disconnect()
    await resource[Symbol.asyncDispose]()
  }
  return { name, server, holdfast, infoPatterns, [Symbol.asyncDispose]: dispose }
}

interface SetupOptions {
  readonly tls?: { readonly ca: string }
  readonly options?: HoldfastOptions
  readonly infoPatterns?: readonly RegExp[]
  /** The resource to dispose with the setup. Defaults to the server. */
  readonly resource?: AsyncDisposable
}

async function startSetups(): Promise<readonly Setup[]> {
  const aof = async (fsync: string): Promise<Setup> => {
    const server = await startRedis({ args: ['--appendonly', 'yes', '--appendfsync', fsync] })
    const found = String(await server.send('CONFIG', 'GET', 'appendfsync'))
    verify(found.endsWith(fsync), `appendfsync should be ${fsync}, but is ${found}`)
    return createSetup(`\`appendonly yes\`, \`appendfsync ${fsync}\``, server, {
      infoPatterns: [/^aof_enabled:1/m],
    })
  }
  const access = { tls: await makeCertificates() }
  const [one, two] = [await startReplicas({ replicas: 1 }), await startReplicas({ replicas: 2 })]
  const replicated = (acks: 'any' | 'all', replicas: number): SetupOptions => ({
    options: { replication: { acks } },
    infoPatterns: [new RegExp(`^connected_slaves:${replicas}`, 'm'), /^cmdstat_wait:/m],
  })
  return [
    createSetup('one server, no persistence', await startRedis(), { infoPatterns: [/^aof_enabled:0/m] }),
    await aof('everysec'),
    await aof('always'),
    // This server accepts only TLS connections.
    createSetup('TLS', await startRedis({ access }), { tls: access.tls }),
    createSetup("one replica, `acks: 'any'`", one.primary, { ...replicated('any', 1), resource: one }),
    createSetup("two replicas, `acks: 'all'`", two.primary, { ...replicated('all', 2), resource: two }),
  ]
}

type Use = (holdfast: Holdfast, name: string) => Promise<unknown>

const useLock: Use = async (holdfast, name) => (await holdfast.lock(name).acquire()).release()

const OBJECTS: Readonly<Record<string, Use>> = {
  lock: useLock,
  semaphore: async (holdfast, name) => (await holdfast.semaphore(name, { permits: 4 }).acquire()).release(),
  permitSemaphore: async (holdfast, name) =>
    (await holdfast.permitSemaphore(name, { permits: 4 }).acquire()).release(),
  countDownLatch: async (holdfast, name) => {
    await holdfast.countDownLatch(name).trySetCount(1)
    await holdfast.countDownLatch(name).countDown()
  },
}

/** Measures `use` with concurrent callers, each on its own name. */
async function measureRate({ server, holdfast }: Setup, callers: number, use: Use = useLock): Promise<Rate> {
  let count = 0
  const before = await cpuTimeMicros(server)
  const endAt = performance.now() + SLICE_MS
  const runCaller = async (index: number): Promise<void> => {
    while (performance.now() < endAt) {
      await use(holdfast, `${use.name}:${String(index)}`)
      count += 1
    }
  }
  const startedAt = performance.now()
  await Promise.all(Array.from({ length: callers }, (_, index) => runCaller(index)))
  const seconds = (performance.now() - startedAt) / SECOND_MS
  return { perSecond: count / seconds, serverMicros: ((await cpuTimeMicros(server)) - before) / count }
}

async function printSettings(): Promise<void> {
  const all = await startSetups()
  const rates = new Map<string, { readonly single: Rate[]; readonly concurrent: Rate[] }>(
    all.map(({ name }) => [name, { single: [], concurrent: [] }]),
  )
  for (let round = -1; round < ROUNDS; round++)
    for (const one of all) {
      const [single, concurrent] = [await measureRate(one, 1), await measureRate(one, 64)]
      // The first round warms up.
      if (round < 0) continue
      rates.get(one.name)?.single.push(single)
      rates.get(one.name)?.concurrent.push(concurrent)
    }
  for (const one of all) {
    const info = String(await one.server.send('INFO', 'all'))
    for (const pattern of one.infoPatterns)
      verify(pattern.test(info), `${one.name}: INFO should match ${pattern.source}`)
    await one[Symbol.asyncDispose]()
  }
  const medianOf = (list: readonly Rate[], what: keyof Rate): number => median(list.map((rate) => rate[what]))
  const [base] = rates.values()
  if (base === undefined) return
  console.log(
    '| setting | relative rate, 1 caller | 64 callers | server µs per pair, 1 caller | 64 callers |',
  )
  console.log('| --- | --: | --: | --: | --: |')
  for (const [name, { single, concurrent }] of rates) {
    const ratio = (mine: readonly Rate[], plain: readonly Rate[]): string =>
      (medianOf(mine, 'perSecond') / medianOf(plain, 'perSecond')).toFixed(2)
    const cells = [name, ratio(single, base.single), ratio(concurrent, base.concurrent)]
    const costs = [single, concurrent].map((list) => medianOf(list, 'serverMicros').toFixed(1))
    console.log(`| ${[...cells, ...costs].join(' | ')} |`)
  }
}

/** Prints the server CPU time of each object type. Uses one caller, so that no commands are batched. */
async function printObjects(): Promise<void> {
  await using one = createSetup('objects', await startRedis())
  const all = Object.entries(OBJECTS).map(([name, use]) => ({ name, use, micros: [] as number[] }))
  for (let round = 0; round < ROUNDS; round++)
    for (const { use, micros } of all) micros.push((await measureRate(one, 1, use)).serverMicros)
  console.log('| one caller | server µs per use |\n| --- | --: |')
  for (const { name, micros } of all) console.log(`| ${name} | ${median(micros).toFixed(1)} |`)
}

async function printHeld(): Promise<void> {
  await using one = createSetup('held', await startRedis(), { options: { lockWatchdogTimeout: WATCHDOG_MS } })
  const { server, holdfast } = one
  const before = await usedMemory(server)
  const names = Array.from({ length: HELD_LOCKS }, (_, i) => `held:${String(i)}`)
  await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
  await verifyTtl((...command) => server.send(...command), 'held:0', WATCHDOG_MS)
  const bytes = ((await usedMemory(server)) - before) / HELD_LOCKS
  const [startMicros, startCommands, startCpu] = [
    await cpuTimeMicros(server),
    await commandsExecuted(server),
    process.cpuUsage(),
  ]
  await sleep(HOLD_MS)
  const renewals = (HELD_LOCKS * HOLD_MS) / (WATCHDOG_MS / 3)
  const micros = ((await cpuTimeMicros(server)) - startMicros) / renewals
  const commandsPerRenewal = ((await commandsExecuted(server)) - startCommands) / renewals
  const { user, system } = process.cpuUsage(startCpu)
  console.log('| a held lock | |\n| --- | --: |')
  console.log(`| server memory | ${bytes.toFixed(0)} bytes |`)
  console.log(`| server CPU per renewal | ${micros.toFixed(1)} µs |`)
  console.log(`| client CPU per renewal | ${((user + system) / renewals).toFixed(1)} µs |`)
  console.log(`| commands per renewal, including those in scripts | ${commandsPerRenewal.toFixed(2)} |`)
}

async function printWaiters(): Promise<void> {
  await using one = createSetup('waiters', await startRedis())
  const other = new Holdfast(new Redis(one.server.port, '127.0.0.1'))
  const names = Array.from({ length: WAITERS }, (_, i) => `waited:${String(i)}`)
  await Promise.all(names.map((name) => one.holdfast.lock(name).acquire()))
  const before = await usedMemory(one.server)
  const controller = new AbortController()
  const waiting = names.map((name) =>
    other
      .lock(name)
      .acquire({ signal: controller.signal })
      .catch(() => undefined),
  )
  await sleep(2_000)
  const bytes = ((await usedMemory(one.server)) - before) / WAITERS
  const startMicros = await cpuTimeMicros(one.server)
  await sleep(HOLD_MS)
  const micros = ((await cpuTimeMicros(one.server)) - startMicros) / (WAITERS * (HOLD_MS / SECOND_MS))
  const waiters = other.stats().waiting
  verify(waiters === WAITERS, `${WAITERS} callers should wait, but ${waiters} do`)
  controller.abort()
  await Promise.all(waiting)
  await other.close()
  console.log('| a waiter on its own lock | |\n| --- | --: |')
  console.log(`| server memory | ${bytes.toFixed(0)} bytes |`)
  console.log(`| server CPU per second, including the holder's renewals | ${micros.toFixed(1)} µs |`)
}

await printSettings()
console.log('')
await printObjects()
console.log('')
await printHeld()
console.log('')
await printWaiters()
process.exit(0)
