/** What can be done to a lock while its slot is on the move. */
import { setTimeout as sleep } from 'node:timers/promises'
import { Holdfast, type CountingLock, type Lease } from 'holdfast'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { systemClock } from '../../../../src/util/clock.js'
import { newDelivery } from '../../../../src/engine/engine.js'
import type { Operation, ReplyOf } from '../../../../src/engine/operations.js'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { RedisEngine } from '../../../../src/stores/redis/engine.js'
import { isRetryable } from '../../../../src/lease/commands/failures.js'
import { LOCK_TYPES } from '../../../../src/lease/targets/lock-type-table.js'
import type { Target } from '../../../../src/lease/targets/target.js'
import type { LockTypeName } from '../../../../src/lease/targets/lock-type.js'
import { startCluster, type TestCluster } from '../../../support/cluster.js'
import type { Migration } from '../../../support/migration.js'
import { CLUSTER_CLIENTS, type ClusterClient } from './clients.js'

interface Held {
  release(): Promise<string>
}

/** ioredis asks again for some two seconds before it says that a slot is on the move. */
const PATIENT = { commandTimeout: 20_000 } as const
const LEASE_MS = 60_000
const KEPT_MS = 3 * LEASE_MS
const WATCHDOG_MS = 3_000

/** Each kind of lock, under a name. */
const TAKEN: Readonly<Record<string, (holdfast: Holdfast, name: string) => Promise<Held>>> = {
  lock: (holdfast, name) => holdfast.lock(name).acquire(),
  mutex: (holdfast, name) => holdfast.mutex(name).acquire(),
  fairLock: (holdfast, name) => holdfast.fairLock(name).acquire(),
  fencedLock: (holdfast, name) => holdfast.fencedLock(name).acquire(),
  spinLock: (holdfast, name) => holdfast.spinLock(name).acquire(),
  readLock: (holdfast, name) => holdfast.readWriteLock(name).read.acquire(),
  writeLock: (holdfast, name) => holdfast.readWriteLock(name).write.acquire(),
  permit: (holdfast, name) => holdfast.permitSemaphore(name, { permits: 2 }).acquire(),
  semaphore: (holdfast, name) => holdfast.semaphore(name, { permits: 2 }).acquire(),
  multiLock: (holdfast, name) =>
    holdfast.multiLock([holdfast.lock(`${name} 1`), holdfast.lock(`${name} 2`)]).acquire(),
  'lock with a minimum hold': (holdfast, name) => holdfast.lock(name).acquire({ minHold: 60_000 }),
}

/** What can be entered once more. */
const NESTING: Readonly<Record<string, (holdfast: Holdfast, name: string) => CountingLock>> = {
  lock: (holdfast, name) => holdfast.lock(name),
  fairLock: (holdfast, name) => holdfast.fairLock(name),
  fencedLock: (holdfast, name) => holdfast.fencedLock(name),
  spinLock: (holdfast, name) => holdfast.spinLock(name),
  readLock: (holdfast, name) => holdfast.readWriteLock(name).read,
  writeLock: (holdfast, name) => holdfast.readWriteLock(name).write,
}

/** Both ends of a move that takes long. */
const STATES: Readonly<Record<string, (migration: Migration) => Promise<void>>> = {
  'before its keys go over': () => Promise.resolve(),
  'after its keys have gone over': (migration) => migration.moveKeys(),
}

/** Asks until there is an answer, as the runtime does: ASK is not always followed well. */
async function answer<O extends Operation>(engine: RedisEngine, operation: O): Promise<ReplyOf<O>> {
  for (;;) {
    try {
      return await engine.execute(operation, newDelivery())
    } catch (error) {
      if (!isRetryable(error)) throw error
      await sleep(50)
    }
  }
}

const OWNER = '9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:1'
const PERMIT = '0123456789abcdef0123456789abcdef'

/** The behaviour, over each of these clients. */
export function movingSlot(clients: readonly string[]): void {
  let cluster: TestCluster
  const atEnd: (() => unknown)[] = []
  beforeAll(async () => {
    cluster = await startCluster({ primaries: 2, replicas: 0 })
  }, 60_000)
  afterEach(async () => {
    for (const end of atEnd.splice(0).reverse()) await end()
  })
  afterAll(() => cluster[Symbol.asyncDispose]())

  const connect = async (client: string): Promise<ClusterClient> => {
    const made = await (CLUSTER_CLIENTS[client] as (port: number) => Promise<ClusterClient>)(cluster.port)
    atEnd.push(() => {
      made.destroy()
    })
    return made
  }
  const start = async (client: string): Promise<Holdfast> => {
    const holdfast = new Holdfast((await connect(client)).raw, PATIENT)
    atEnd.push(() => holdfast.close({ drain: 0 }))
    return holdfast
  }
  const engineOver = async (client: string): Promise<RedisEngine> => {
    const port = createAdapter((await connect(client)).raw)
    return new RedisEngine(port, { clock: systemClock, subscriber: undefined })
  }
  const migrate = async (tag: string): Promise<Migration> => {
    const migration = await cluster.migrate(slotOf(tag))
    atEnd.push(() => migration.end())
    return migration
  }

  describe.each(clients)('while a slot moves, over %s', (client) => {
    it.each(Object.keys(STATES))('every lock of it can be released %s', async (state) => {
      const holdfast = await start(client)
      const tag = `{${client} ${state}}`
      const leases = await Promise.all(
        Object.entries(TAKEN).map(async ([kind, take]) => [kind, await take(holdfast, tag + kind)] as const),
      )
      await STATES[state]?.(await migrate(tag))
      const outcomes = leases.map(async ([kind, lease]) => [kind, await lease.release()] as const)
      const expected = leases.map(([kind]) => [kind, 'released'])
      expect(Object.fromEntries(await Promise.all(outcomes))).toEqual(Object.fromEntries(expected))
    })

    it('the holder enters once more, and others are told that it is held', async () => {
      const [one, other] = [await start(client), await start(client)]
      const tag = `{${client} busy}`
      const lease = await one.lock(tag).acquire()
      const mutex = await one.mutex(`${tag}:mutex`).acquire()
      await migrate(tag)
      const nested = await one.lock(tag).acquire({ within: lease })
      expect(await other.lock(tag).holdCount(lease.owner)).toBe(2)
      expect(await nested.release()).toBe('still-held')
      const tries = [other.lock(tag), other.spinLock(tag), other.fairLock(tag), other.mutex(`${tag}:mutex`)]
      expect(await Promise.all(tries.map((lock) => lock.tryAcquire()))).toEqual(tries.map(() => null))
      expect(await Promise.all([lease.release(), mutex.release()])).toEqual(['released', 'released'])
    })

    it('every lock that can be is entered once more, with a minimum hold beyond its lease, and freed by force', async () => {
      const holdfast = await start(client)
      const tag = `{${client} nested}`
      const entries = await Promise.all(
        Object.entries(NESTING).map(async ([kind, make]) => {
          const [lock, forced] = [make(holdfast, tag + kind), make(holdfast, `${tag}forced ${kind}`)]
          const lease = await lock.acquire({ minHold: KEPT_MS })
          await forced.acquire()
          return { kind, lock, forced, lease }
        }),
      )
      await migrate(tag)
      const outcomes = entries.map(async ({ kind, lock, forced, lease }) => {
        const inner = await lock.acquire({ within: lease })
        const outcomes = [await inner.release(), await lease.release(), await forced.forceRelease()]
        return [kind, outcomes, (await lock.remainingTime()) > LEASE_MS, await forced.isLocked()]
      })
      const expected = entries.map(({ kind }) => [kind, ['still-held', 'released', true], true, false])
      expect(await Promise.all(outcomes)).toEqual(expected)
    })

    it('a release leaves a tombstone where one is needed, and a late acquire is refused', async () => {
      const engine = await engineOver(client)
      const tag = `{${client} late}`
      const types = Object.keys(LOCK_TYPES) as LockTypeName[]
      const targetOf = (type: LockTypeName): Target => ({
        type,
        name: tag + type,
        displayName: type,
        total: 2,
      })
      const ownerOf = (type: LockTypeName): string => (type === 'permits' ? PERMIT : OWNER)
      const acquire = async (type: LockTypeName): Promise<string> => {
        const terms = { count: 1, leaseMs: LEASE_MS }
        const operation = LOCK_TYPES[type].acquire(targetOf(type), ownerOf(type), terms)
        return (await answer(engine, operation)).outcome
      }
      const release = async (type: LockTypeName): Promise<string> => {
        const terms = { keepMs: 0, tombstoneMs: LEASE_MS }
        const operation = LOCK_TYPES[type].release(targetOf(type), ownerOf(type), terms)
        return (await answer(engine, operation)).outcome
      }
      expect(await Promise.all(types.map(acquire))).toEqual(types.map(() => 'granted'))
      const migration = await migrate(tag)
      expect(await Promise.all(types.map(release))).toEqual(types.map(() => 'released'))
      await migration.end()
      expect(await Promise.all(types.map(acquire))).toEqual(types.map(() => 'dead'))
    })

    it('a read lock that has gone over before its holds is neither lost nor freed under other readers', async () => {
      const engine = await engineOver(client)
      const name = `{${client} torn}`
      const [one, two] = [OWNER, OWNER.replace(/1$/, '2')]
      const terms = { writer: OWNER, count: 1, leaseMs: LEASE_MS }
      for (const owner of [one, two]) await answer(engine, { op: 'read.acquire', name, owner, ...terms })
      await answer(engine, { op: 'read.acquire', name, owner: one, ...terms, count: 2 })
      const migration = await migrate(name)
      await migration.moveKeys([name])
      const leave = { op: 'read.leave', name, owner: one, count: 1 } as const
      expect(await answer(engine, leave)).toEqual({ outcome: 'kept' })
      const release = { op: 'read.release', name, owner: one, keepMs: 0, tombstoneMs: 0 } as const
      expect(await answer(engine, release)).toEqual({ outcome: 'released' })
      const renewal = { op: 'read.renew', holds: [{ name, owner: two }], ttlMs: 2 * LEASE_MS } as const
      await expect(engine.execute(renewal, newDelivery())).rejects.toThrow()
      await migration.end()
      expect(await answer(engine, renewal)).toEqual({ results: ['renewed'] })
    })

    it('what can be renewed is kept, though the slot is torn and one of its readers cannot be', async () => {
      const holdfast = new Holdfast((await connect(client)).raw, {
        ...PATIENT,
        lockWatchdogTimeout: WATCHDOG_MS,
      })
      atEnd.push(() => holdfast.close({ drain: 0 }))
      const names = ['1', '2', '3'].map((end) => `{${client} kept}${end}`)
      const take = (name: string): Promise<Lease>[] => [
        holdfast.lock(name).acquire(),
        holdfast.readWriteLock(`${name} read`).read.acquire(),
      ]
      const leases = await Promise.all(names.flatMap(take))
      const [first = ''] = names
      await (await migrate(first)).moveKeys([first, `${first} read`])
      await sleep(2 * WATCHDOG_MS)
      expect(leases.map((lease) => lease.held)).toEqual([true, false, true, true, true, true])
    })
  })
}
