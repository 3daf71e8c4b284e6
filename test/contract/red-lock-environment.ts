/** Environments with several independent servers or memory stores, for the red lock tests. */
import { setTimeout as sleep } from 'node:timers/promises'
import { FREE } from '../../src/engine/model/state.ts'
import { sharedStore } from '../../src/stores/memory/store.ts'
import { connect, createHoldfast, ManualClock, type Holdfast, type HoldfastOptions } from '../../src/index.ts'
import { RespConnection } from '../support/resp-connection.ts'
import type { RedisServer } from '../support/server.ts'
import type { ClientKind } from './clients.ts'
import { pollUntil } from './concurrency.ts'
import { addCleanup } from './harness.ts'

/** The hold count of each owner of a lock on one server. */
export type HoldCounts = Readonly<Record<string, number>>

/** Several independent stores and their clock. */
export interface RedLockEnvironment extends AsyncDisposable {
  /** Returns one Holdfast for each store, as one process would have. They are closed when the test ends. */
  newProcess(options?: HoldfastOptions): Promise<readonly Holdfast[]>
  advance(ms: number): Promise<void>
  settled<T>(promise: Promise<T>): Promise<T>
  until(condition: () => boolean | Promise<boolean>, what: string): Promise<void>
  /** Reads the lock from each store. */
  read(name: string): Promise<readonly (HoldCounts | undefined)[]>
  /** Overwrites the lock on one store with another owner, without publishing a message. */
  steal(serverIndex: number, name: string, owner: string): Promise<void>
  /** Deletes the key on one store without publishing a message. */
  remove(serverIndex: number, name: string): Promise<void>
}

const STEP_MS = 10
const GIVE_UP_MS = 300_000

/** Returns an environment of memory stores that share one manual clock. */
export function redLockMemoryEnvironment(size: number): Promise<RedLockEnvironment> {
  const clock = new ManualClock()
  const ids = Array.from({ length: size }, () => `red:${crypto.randomUUID()}`)
  const stores = ids.map((id) => sharedStore(id, clock))
  const until = async (condition: () => boolean | Promise<boolean>, what: string) => {
    const endMs = clock.now() + GIVE_UP_MS
    while (!(await condition())) {
      if (clock.now() > endMs) throw new Error(`timed out waiting for the condition: ${what}`)
      await clock.advance(STEP_MS)
    }
  }
  const settled = async <T>(promise: Promise<T>): Promise<T> => {
    let open = true
    const done = () => {
      open = false
    }
    promise.then(done, done)
    await clock.advance(0)
    await until(() => !open, 'the promise settles')
    return promise
  }
  return Promise.resolve({
    newProcess: async (options) => {
      const members = await Promise.all(ids.map((id) => connect(`memory:${id}`, { clock, ...options })))
      for (const member of members) addCleanup(() => settled(member.close({ drain: 0 })))
      return members
    },
    advance: (ms) => clock.advance(ms),
    settled,
    until,
    read: (name) =>
      Promise.resolve(
        stores.map((store) => {
          const { value } = store.read(name)
          return value?.kind === 'lock' ? Object.fromEntries(value.counts) : undefined
        }),
      ),
    steal: (serverIndex, name, owner) => {
      const value = { kind: 'lock', counts: new Map([[owner, 1]]) } as const
      stores[serverIndex]?.write(name, { ...FREE, value, expiresAtMs: clock.now() + 60_000 })
      return Promise.resolve()
    },
    remove: (serverIndex, name) => {
      stores[serverIndex]?.write(name, FREE)
      return Promise.resolve()
    },
    [Symbol.asyncDispose]: () => Promise.resolve(),
  })
}

/** Returns an environment that connects to the servers with the given client. */
export async function redLockRedisEnvironment(
  kind: ClientKind,
  servers: readonly RedisServer[],
): Promise<RedLockEnvironment> {
  const admins = await Promise.all(servers.map(({ port }) => RespConnection.open(port)))
  return {
    newProcess: (options) =>
      Promise.all(
        servers.map(async ({ port }) => {
          const client = await kind.open({ kind: 'server', port })
          const holdfast = createHoldfast(client.raw, options)
          addCleanup(async () => {
            await holdfast.close({ drain: 0 })
            client.destroy()
          })
          return holdfast
        }),
      ),
    advance: async (ms) => {
      await sleep(ms)
    },
    settled: (promise) => promise,
    until: pollUntil,
    read: (name) => Promise.all(admins.map((admin) => countsOn(admin, name))),
    steal: async (serverIndex, name, owner) => {
      await admins[serverIndex]?.send('DEL', name)
      await admins[serverIndex]?.send('HSET', name, owner, 1)
      await admins[serverIndex]?.send('PEXPIRE', name, 60_000)
    },
    remove: async (serverIndex, name) => {
      await admins[serverIndex]?.send('DEL', name)
    },
    [Symbol.asyncDispose]: () => {
      for (const admin of admins) admin.close()
      return Promise.resolve()
    },
  }
}

async function countsOn(admin: RespConnection, name: string): Promise<HoldCounts | undefined> {
  const flat = await admin.send('HGETALL', name)
  const items = Array.isArray(flat) ? flat.map(String) : []
  if (items.length === 0) return undefined
  return Object.fromEntries(items.flatMap((item, i) => (i % 2 === 0 ? [[item, Number(items[i + 1])]] : [])))
}
