/** Checks the statement counts that docs/design/sql.md gives for each type of lock, and a lock's memory. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { ManualClock, type Holdfast, type HoldfastOptions } from '../../../src/index.ts'
import { sqlDriverOf } from '../../../src/stores/sql/clients/detect.ts'
import type { SqlDriver } from '../../../src/stores/sql/connections/driver.ts'
import { PreparedBackend } from '../../../src/engine/backend.ts'
import { newDelivery } from '../../../src/engine/engine.ts'
import { createSqlBackend } from '../../../src/stores/sql/backend.ts'
import { engineOf } from '../../contract/latency-environment.ts'
import { type DatabaseProfile, openFixture, type DatabaseFixture } from '../../faults/databases/fixture.ts'
import { eventually } from '../../support/eventually.ts'
import { promotionTests } from './promotion.suite.ts'
import { isSweep } from './sweeps.ts'

/** The statements of one acquire and of its release. */
type Cost = readonly [acquire: number, release: number]

interface Lockable {
  acquire(): Promise<{ release(): Promise<unknown> }>
  tryAcquire(): Promise<{ release(): Promise<unknown> } | null>
}

interface Costs {
  readonly options?: HoldfastOptions
  readonly open: (holdfast: Holdfast, name: string) => Lockable
  /** For a name that this process has just used, one that another process has used since, and a new one. */
  readonly postgres: readonly [used: Cost, turns: Cost, fresh: Cost]
  readonly mysql?: Costs['postgres']
}

const [ONE, TWO]: readonly [Cost, Cost] = [
  [1, 1],
  [2, 1],
]

const COSTS: Readonly<Record<string, Costs>> = {
  lock: { open: (holdfast, name) => holdfast.lock(name), postgres: [ONE, ONE, ONE] },
  mutex: { open: (holdfast, name) => holdfast.mutex(name), postgres: [ONE, ONE, ONE] },
  // The first call of a process also writes its heartbeat.
  fairLock: { open: (holdfast, name) => holdfast.fairLock(name), postgres: [ONE, ONE, TWO] },
  'write lock': { open: (holdfast, name) => holdfast.readWriteLock(name).write, postgres: [ONE, ONE, ONE] },
  'read lock': { open: (holdfast, name) => holdfast.readWriteLock(name).read, postgres: [ONE, ONE, ONE] },
  fencedLock: {
    open: (holdfast, name) => holdfast.fencedLock(name),
    postgres: [ONE, TWO, ONE],
    mysql: [TWO, TWO, TWO],
  },
  'fencedLock with counter tokens': {
    options: { fencingTokens: 'counter' },
    open: (holdfast, name) => holdfast.fencedLock(name),
    postgres: [ONE, TWO, ONE],
    mysql: [TWO, TWO, TWO],
  },
  permit: {
    open: (holdfast, name) => holdfast.permitSemaphore(name, { permits: 2 }),
    postgres: [ONE, ONE, TWO],
  },
  'multi-lock of two': {
    open: (holdfast, name) => holdfast.multiLock([holdfast.lock(`${name} a`), holdfast.lock(`${name} b`)]),
    postgres: [TWO, TWO, TWO],
  },
  'multi-lock of a used name and another': {
    open: (holdfast, name) => holdfast.multiLock([holdfast.lock('account'), holdfast.lock(name)]),
    postgres: [TWO, TWO, TWO],
  },
}

export function costsOn(brand: DatabaseProfile): void {
  let fixture: DatabaseFixture
  beforeAll(async () => {
    fixture = await openFixture(brand)
  })
  afterAll(() => fixture[Symbol.asyncDispose]())

  const isPostgres = brand.name === 'PostgreSQL'

  /** Opens a Holdfast with a function that returns a call's result and the number of its statements. */
  async function openCounted(options: HoldfastOptions = {}) {
    let sent = 0
    const driver = countingDriver(fixture.openPool().pool, (text) => {
      if (!isSweep(text)) sent += 1
    })
    const backend = new PreparedBackend((settings) => createSqlBackend(driver, settings, true))
    const holdfast = fixture.holdfastOn(backend, { commandTimeout: 30_000, ...options })
    await holdfast.lock('warm').isLocked()
    const count = async <T>(call: () => Promise<T>): Promise<readonly [T, number]> => {
      const before = sent
      return [await call(), sent - before]
    }
    const cycle = async (object: Lockable): Promise<Cost> => {
      const [lease, acquire] = await count(() => object.acquire())
      return [acquire, (await count(() => lease.release()))[1]]
    }
    return { holdfast, count, cycle }
  }

  test.each(Object.entries(COSTS))(
    '%s: an acquire and release send the documented number of statements',
    async (name, { options, open, postgres, mysql = postgres }) => {
      const [used, turns, fresh] = isPostgres ? postgres : mysql
      const [one, other] = [await openCounted(options), await openCounted(options)]
      const cycleOf = ({ holdfast, cycle }: typeof one) => cycle(open(holdfast, name))
      expect([await cycleOf(one), await cycleOf(one), await cycleOf(one)]).toEqual([fresh, used, used])
      expect((await cycleOf(other))[0]).toBeLessThanOrEqual(2)
      for (const process of [one, other, one, other]) expect(await cycleOf(process)).toEqual(turns)
    },
  )

  test('each clock token of a batch is the stored one, and follows the clock unless its counter is ahead', async () => {
    const [{ holdfast }, { holdfast: other }] = [await openCounted(), await openCounted()]
    const names = ['timed a', 'ahead', 'timed b']
    const grantAll = () =>
      Promise.all(names.map((name) => holdfast.fencedLock(name).using(({ token }) => token)))
    const storedTokens = () => Promise.all(names.map((name) => other.fencedLock(name).token()))
    await holdfast.fencedLock('ahead').raiseToken(9e15)
    const first = await grantAll()
    expect(await storedTokens()).toEqual(first)

    let timeUs = 0
    await eventually(async () => {
      timeUs = await other.fencedLock('time').using(({ token }) => token)
      return timeUs > Math.max(first[0] ?? 0, first[2] ?? 0) + 2_000
    }, 'the clock has advanced')
    const second = await grantAll()
    expect(second.map((token) => token > timeUs - 1_000)).toEqual([true, true, true])
    expect(second.filter((token) => token >= 9e15)).toEqual([9e15 + 2])
    expect(await storedTokens()).toEqual(second)
  })

  test.each(['read lock', 'permit'])(
    '%s: two processes whose holds overlap need at most two statements a call',
    async (kind) => {
      const open = (holdfast: Holdfast) => (COSTS[kind] as Costs).open(holdfast, `overlapping ${kind}`)
      const clock = new ManualClock()
      const processes = [await openCounted({ clock }), await openCounted({ clock })]
      const round = async () => {
        const [counts, releases]: [number[], (() => Promise<readonly [unknown, number]>)[]] = [[], []]
        for (const { holdfast, count } of processes) {
          const [lease, statements] = await count(() => open(holdfast).acquire())
          counts.push(statements)
          releases.push(() => count(() => lease.release()))
        }
        for (const release of releases) counts.push((await release())[1])
        return counts
      }
      // On MySQL and MariaDB, each process learns of the other through one wasted statement.
      const firstRounds = [...(await round()), ...(await round())]
      expect(firstRounds.filter((count) => count > 2)).toEqual(isPostgres ? [] : [3, 3])
      for (let turn = 0; turn < 4; turn++) {
        expect(await round()).toEqual([2, 2, 2, 2])
        await clock.advance(4_000)
      }
    },
  )

  test('a refusal takes one statement on PostgreSQL and two elsewhere, and later ones take one', async () => {
    await fixture.holdfast().lock('busy').acquire()
    const { holdfast, count } = await openCounted()
    const refuse = () => count(() => holdfast.lock('busy').tryAcquire())
    expect([await refuse(), await refuse()]).toEqual([
      [null, isPostgres ? 1 : 2],
      [null, 1],
    ])
  })

  if (isPostgres)
    test('a waiter that has not heard of the release takes the lock with one statement', async () => {
      const name = 'awaited'
      const lease = await fixture.holdfast().lock(name).acquire()
      const { holdfast, count } = await openCounted({ clock: new ManualClock() })
      const operation = {
        op: 'lock.acquire',
        name,
        owner: 'a:1',
        count: 1,
        leaseMs: 30_000,
        waiter: 'a',
      } as const
      const attempt = () => count(() => engineOf(holdfast).execute(operation, newDelivery()))
      expect(await attempt()).toMatchObject([{ outcome: 'busy' }, 1])
      await lease.release()
      expect(await attempt()).toMatchObject([{ outcome: 'granted' }, 1])
    })

  test.each(['lock', 'fencedLock'] as const)('the renewal of a %s takes one statement', async (kind) => {
    const { holdfast, count } = await openCounted({ clock: new ManualClock() })
    const lease = await holdfast[kind](`renewed ${kind}`).acquire({ leaseTime: 60_000 })
    const [, sent] = await count(() => lease.extend(120_000))
    expect(sent).toBe(1)
  })

  test('the renewals of 30 readers of one lock are batched, so they need fewer statements than renewing each reader separately', async () => {
    const clock = new ManualClock()
    const { holdfast, count } = await openCounted({ clock, lockWatchdogTimeout: 15_000 })
    const { read } = holdfast.readWriteLock('many')
    const leases = await Promise.all(Array.from({ length: 30 }, () => read.acquire()))
    const [, sent] = await count(async () => {
      for (let round = 0; round < 2; round++) {
        await clock.advance(6_000)
        await eventually(() => leases.every(({ remaining }) => remaining > 10_000), 'all readers are renewed')
      }
    })
    expect(sent).toBeGreaterThan(1)
    // Allows for two renewal rounds, which may be split, plus connection and table maintenance.
    expect(sent).toBeLessThan(60)
    expect(leases.every(({ held }) => held)).toBe(true)
    await Promise.all(leases.map((lease) => lease.release()))
  })

  promotionTests(isPostgres ? ['pg', 'postgres'] : ['mysql2'], () => fixture.server.url)
}

function countingDriver(pool: object, onSend: (text: string) => void): SqlDriver {
  const driver = sqlDriverOf(pool)
  if (driver === undefined) throw new Error('The pool is not from a supported SQL library')
  return {
    ...driver,
    connect: async (limitMs) => {
      const connection = await driver.connect(limitMs)
      const run = connection.run.bind(connection)
      connection.run = (...statement) => {
        onSend(statement[0])
        return run(...statement)
      }
      return connection
    },
  }
}
