// `npm run bench:sizing`: measures the CPU time and memory that locks cost a server, for docs/deploy.md.
// Server configurations are compared in interleaved rounds.
import { Redis } from 'ioredis'
import { Holdfast, type HoldfastOptions } from '../src/index.js'
import { makeCertificates } from '../test/support/access.js'
import { startReplicas } from '../test/support/replicas.js'
import { startRedis, type RedisServer } from '../test/support/server.js'
import { prove, proveTtl } from './support/proofs.mjs'
import { commandsExecuted, processorMicros } from './support/server.js'
import { median } from './support/statistics.js'

const ROUNDS = 7
const SLICE_MS = 500
const HELD = 10_000
const WAITERS = 1_000
const WATCHDOG_MS = 3_000
const HOLD_MS = 9_000
const SECOND = 1_000

interface Site extends AsyncDisposable {
  readonly name: string
  readonly server: RedisServer
  readonly holdfast: Holdfast
  /** Patterns that the server's INFO matches once the setting has been used. */
  readonly shows: readonly RegExp[]
}

interface Rate {
  readonly perSecond: number
  readonly serverMicros: number
}

async function memory(server: RedisServer): Promise<number> {
  return Number(/^used_memory:(\d+)/m.exec(String(await server.send('INFO', 'memory')))?.[1])
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

function site(name: string, server: RedisServer, rest: Rest = {}): Site {
  const { tls, options, owns = server, shows = [] } = rest
  const client = new Redis({ port: server.port, host: '127.0.0.1', ...(tls && { tls }) })
  const holdfast = new Holdfast(client, options)
  const dispose = async (): Promise<void> => {
    await holdfast.close({ drain: 0 })
    client.disconnect()
    await owns[Symbol.asyncDispose]()
  }
  return { name, server, holdfast, shows, [Symbol.asyncDispose]: dispose }
}

interface Rest {
  readonly tls?: { readonly ca: string }
  readonly options?: HoldfastOptions
  readonly shows?: readonly RegExp[]
  /** The resource to dispose with the setup. Defaults to the server. */
  readonly owns?: AsyncDisposable
}

async function sites(): Promise<readonly Site[]> {
  const aof = async (fsync: string): Promise<Site> => {
    const server = await startRedis({ args: ['--appendonly', 'yes', '--appendfsync', fsync] })
    const found = String(await server.send('CONFIG', 'GET', 'appendfsync'))
    prove(found.endsWith(fsync), `appendfsync should be ${fsync}, but is ${found}`)
    return site(`\`appendonly yes\`, \`appendfsync ${fsync}\``, server, { shows: [/^aof_enabled:1/m] })
  }
  const access = { tls: await makeCertificates() }
  const [one, two] = [await startReplicas({ replicas: 1 }), await startReplicas({ replicas: 2 })]
  const replicated = (acks: 'any' | 'all', replicas: number): Rest => ({
    options: { replication: { acks } },
    shows: [new RegExp(`^connected_slaves:${replicas}`, 'm'), /^cmdstat_wait:/m],
  })
  return [
    site('one server, no persistence', await startRedis(), { shows: [/^aof_enabled:0/m] }),
    await aof('everysec'),
    await aof('always'),
    // This server accepts only TLS connections.
    site('TLS', await startRedis({ access }), { tls: access.tls }),
    site("one replica, `acks: 'any'`", one.primary, { ...replicated('any', 1), owns: one }),
    site("two replicas, `acks: 'all'`", two.primary, { ...replicated('all', 2), owns: two }),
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
async function pairs({ server, holdfast }: Site, lanes: number, use: Use = useLock): Promise<Rate> {
  let count = 0
  const before = await processorMicros(server)
  const endAt = performance.now() + SLICE_MS
  const lane = async (place: number): Promise<void> => {
    while (performance.now() < endAt) {
      await use(holdfast, `${use.name}:${String(place)}`)
      count += 1
    }
  }
  const startedAt = performance.now()
  await Promise.all(Array.from({ length: lanes }, (_, place) => lane(place)))
  const seconds = (performance.now() - startedAt) / SECOND
  return { perSecond: count / seconds, serverMicros: ((await processorMicros(server)) - before) / count }
}

async function printSettings(): Promise<void> {
  const all = await sites()
  const rates = new Map<string, { readonly alone: Rate[]; readonly together: Rate[] }>(
    all.map(({ name }) => [name, { alone: [], together: [] }]),
  )
  for (let round = -1; round < ROUNDS; round++)
    for (const one of all) {
      const [alone, together] = [await pairs(one, 1), await pairs(one, 64)]
      // The first round warms up.
      if (round < 0) continue
      rates.get(one.name)?.alone.push(alone)
      rates.get(one.name)?.together.push(together)
    }
  for (const one of all) {
    const info = String(await one.server.send('INFO', 'all'))
    for (const pattern of one.shows)
      prove(pattern.test(info), `${one.name}: INFO should match ${pattern.source}`)
    await one[Symbol.asyncDispose]()
  }
  const of = (list: readonly Rate[], what: keyof Rate): number => median(list.map((rate) => rate[what]))
  const [base] = rates.values()
  if (base === undefined) return
  console.log(
    '| setting | relative rate, 1 caller | 64 callers | server µs per pair, 1 caller | 64 callers |',
  )
  console.log('| --- | --: | --: | --: | --: |')
  for (const [name, { alone, together }] of rates) {
    const ratio = (mine: readonly Rate[], plain: readonly Rate[]): string =>
      (of(mine, 'perSecond') / of(plain, 'perSecond')).toFixed(2)
    const cells = [name, ratio(alone, base.alone), ratio(together, base.together)]
    const costs = [alone, together].map((list) => of(list, 'serverMicros').toFixed(1))
    console.log(`| ${[...cells, ...costs].join(' | ')} |`)
  }
}

/** Prints the server CPU time of each object type. Uses one caller, so that no commands are batched. */
async function printObjects(): Promise<void> {
  await using one = site('objects', await startRedis())
  const all = Object.entries(OBJECTS).map(([name, use]) => ({ name, use, micros: [] as number[] }))
  for (let round = 0; round < ROUNDS; round++)
    for (const { use, micros } of all) micros.push((await pairs(one, 1, use)).serverMicros)
  console.log('| one caller | server µs per use |\n| --- | --: |')
  for (const { name, micros } of all) console.log(`| ${name} | ${median(micros).toFixed(1)} |`)
}

async function printHeld(): Promise<void> {
  await using one = site('held', await startRedis(), { options: { lockWatchdogTimeout: WATCHDOG_MS } })
  const { server, holdfast } = one
  const before = await memory(server)
  const names = Array.from({ length: HELD }, (_, i) => `held:${String(i)}`)
  await Promise.all(names.map((name) => holdfast.lock(name).acquire()))
  await proveTtl((...command) => server.send(...command), 'held:0', WATCHDOG_MS)
  const bytes = ((await memory(server)) - before) / HELD
  const [startMicros, startCommands, startCpu] = [
    await processorMicros(server),
    await commandsExecuted(server),
    process.cpuUsage(),
  ]
  await sleep(HOLD_MS)
  const renewals = (HELD * HOLD_MS) / (WATCHDOG_MS / 3)
  const micros = ((await processorMicros(server)) - startMicros) / renewals
  const scripts = ((await commandsExecuted(server)) - startCommands) / renewals
  const { user, system } = process.cpuUsage(startCpu)
  console.log('| a held lock | |\n| --- | --: |')
  console.log(`| server memory | ${bytes.toFixed(0)} bytes |`)
  console.log(`| server CPU per renewal | ${micros.toFixed(1)} µs |`)
  console.log(`| client CPU per renewal | ${((user + system) / renewals).toFixed(1)} µs |`)
  console.log(`| commands per renewal, including those in scripts | ${scripts.toFixed(2)} |`)
}

async function printWaiters(): Promise<void> {
  await using one = site('waiters', await startRedis())
  const other = new Holdfast(new Redis(one.server.port, '127.0.0.1'))
  const names = Array.from({ length: WAITERS }, (_, i) => `waited:${String(i)}`)
  await Promise.all(names.map((name) => one.holdfast.lock(name).acquire()))
  const before = await memory(one.server)
  const ended = new AbortController()
  const waiting = names.map((name) =>
    other
      .lock(name)
      .acquire({ signal: ended.signal })
      .catch(() => undefined),
  )
  await sleep(2_000)
  const bytes = ((await memory(one.server)) - before) / WAITERS
  const startMicros = await processorMicros(one.server)
  await sleep(HOLD_MS)
  const micros = ((await processorMicros(one.server)) - startMicros) / (WAITERS * (HOLD_MS / SECOND))
  const waiters = other.stats().waiting
  prove(waiters === WAITERS, `${WAITERS} callers should wait, but ${waiters} do`)
  ended.abort()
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
