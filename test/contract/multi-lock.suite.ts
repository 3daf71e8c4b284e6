import { describe, expect, test } from 'vitest'
import type { ExclusiveLock, Holdfast, Lease } from '../../src/index.js'
import { collectEvents } from './events.js'
import { ConcurrencyGauge, eventLoopTurns, TrackedPromise } from './concurrency.js'
import { OTHER_OWNER, type Harness } from './harness.js'

type LockFactory = (holdfast: Holdfast, name: string) => ExclusiveLock

const LOCK_TYPES: readonly (readonly [string, LockFactory])[] = [
  ['lock', (holdfast, name) => holdfast.lock(name)],
  ['fair lock', (holdfast, name) => holdfast.fairLock(name)],
  ['fenced lock', (holdfast, name) => holdfast.fencedLock(name)],
  ['write lock', (holdfast, name) => holdfast.readWriteLock(name).write],
  ['read lock', (holdfast, name) => holdfast.readWriteLock(name).read],
]

/** Those that are not everywhere. */
const LOCK_TYPES_WITHOUT_SESSIONS: typeof LOCK_TYPES = [
  ['spin lock', (holdfast, name) => holdfast.spinLock(name)],
  ['mutex', (holdfast, name) => holdfast.mutex(name)],
]

/** All that several locks as one promise. */
export function multiLockSuite(harness: Harness): void {
  const threeNames = () => [harness.uniqueName(), harness.uniqueName(), harness.uniqueName()] as const
  const settled = <T>(promise: Promise<T>) => harness.env.settled(promise)
  /** A multi-lock on three re-entrant locks, on a Holdfast of its own. */
  const newMultiLock = async (lockNames: readonly [string, string, string] = threeNames()) => {
    const holdfast = await harness.env.holdfast()
    return {
      holdfast,
      those: lockNames,
      multi: holdfast.multiLock(lockNames.map((name) => holdfast.lock(name))),
    }
  }
  const stored = (lockNames: readonly string[]) =>
    Promise.all(lockNames.map((name) => harness.env.read(name)))

  describe('MultiLock', () => {
    allOrNothing()
    mixedTypes()
    nesting()
    combinedLease()
    validation()
    progress()
    harness.declareSlowTests()
  })

  function allOrNothing(): void {
    test('takes all, under one owner, and releases all', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const lease = await multi.acquire()
      expect(lease).toMatchObject({ held: true, holdCount: 1, lock: lockNames.join(' + ') })
      for (const name of lockNames)
        expect((await harness.env.read(name))?.value).toEqual({ [lease.owner]: 1 })
      expect(lease.leases.map(({ lock }) => lock)).toEqual(lockNames)
      expect(await lease.release()).toBe('released')
      expect(lease).toMatchObject({ held: false, holdCount: 0, remaining: 0 })
      expect(await stored(lockNames)).toEqual([undefined, undefined, undefined])
    })

    test('costs two scripts if the locks are known to share a server and slot, otherwise two per lock', async () => {
      if (harness.env.server === undefined) return
      const tag = harness.uniqueName()
      const { multi } = await newMultiLock([`{${tag}}:1`, `{${tag}}:2`, `{${tag}}:3`])
      const before = await harness.env.operationCount()
      await multi.using(() => eventLoopTurns())
      expect(await harness.env.operationCount()).toBe(before + (harness.env.server.hidesInfo ? 6 : 2))
    })

    for (const busy of [0, 1, 2])
      test(`takes none while somebody else has number ${busy}`, async () => {
        const { multi, those: lockNames } = await newMultiLock()
        const name = lockNames[busy] ?? ''
        await harness.env.steal(name, OTHER_OWNER, { kind: 'lock', ttlMs: 60_000 })
        expect(await multi.tryAcquire()).toBeNull()
        const onlyTheirs = async () =>
          (await stored(lockNames)).every((one, i) => (one !== undefined) === (i === busy))
        await harness.env.until(onlyTheirs, 'the others are free')
        await expect(multi.acquire({ waitTime: 0 })).rejects.toMatchObject({
          code: 'HOLDFAST_WAIT_TIMEOUT',
          holder: OTHER_OWNER,
        })
      })

    test('waits for those that are taken, and leaves the others free meanwhile', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const other = await harness.env.holdfast()
      const theirs = await other.lock(lockNames[2]).acquire()
      const waiting = new TrackedPromise(multi.acquire())
      await harness.env.advance(60)
      // An attempt may be under way.
      const onlyTheirs = async () =>
        (await stored(lockNames)).every((one, i) => (one !== undefined) === (i === 2))
      await harness.env.until(onlyTheirs, 'the others are free')
      expect(waiting.state).toBe('pending')
      await theirs.release()
      const lease = await settled(waiting.promise)
      expect(lease.held).toBe(true)
    })

    harness.slow('MultiLock: nothing is left of an attempt whose time is over', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      const other = await harness.env.holdfast()
      await other.lock(lockNames[1]).acquire()
      expect(await settled(multi.tryAcquire({ waitTime: 1_000 }))).toBeNull()
      expect((await stored(lockNames)).map((one) => one !== undefined)).toEqual([false, true, false])
      expect(holdfast.stats()).toEqual({
        held: 0,
        waiting: 0,
        contests: 0,
        pending: 0,
        compensating: 0,
        queues: 0,
      })
    })

    test('a list of somebody else under one of the names stops it, and stays as it is', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      await harness.env.writeUnrelatedData(lockNames[1], 'list')
      await expect(multi.acquire()).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE', lock: lockNames[1] })
      // What was taken before is given back in the background.
      const left = async (): Promise<string> =>
        (await stored(lockNames)).map((one) => (one ? '+' : '-')).join('')
      await harness.env.until(async () => (await left()) === '-+-', 'only the list is left')
    })

    test('tells each name once, and the whole', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const granted = collectEvents('holdfast:acquire:granted', multi.name)
      const released = collectEvents('holdfast:release', multi.name)
      const each = lockNames.map((name) => collectEvents('holdfast:release', name))
      await multi.using(() => eventLoopTurns())
      expect([granted.length, released.length, ...each.map(({ length }) => length)]).toEqual([1, 1, 1, 1, 1])
    })
  }

  function mixedTypes(): void {
    const lockTypes = harness.sessions ? LOCK_TYPES : [...LOCK_TYPES, ...LOCK_TYPES_WITHOUT_SESSIONS]
    const mixed = async () => {
      const [here, there] = [await harness.env.holdfast(), await harness.env.holdfast()]
      const lockNames = lockTypes.map(() => harness.uniqueName())
      const locks = lockTypes.map(([, make], i) => make(i % 2 === 0 ? here : there, lockNames[i] ?? ''))
      return { here, there, locks, multi: here.multiLock(locks), those: lockNames }
    }

    test('takes locks of every kind, and of several Holdfasts', async () => {
      const { multi, locks, those: lockNames } = await mixed()
      const lease = await settled(multi.acquire())
      expect(await Promise.all(locks.map((lock) => lock.isLocked()))).toEqual(locks.map(() => true))
      expect(await multi.isHeldBy(lease.owner)).toBe(true)
      expect(await settled(lease.release())).toBe('released')
      expect(await stored(lockNames)).toEqual(lockNames.map(() => undefined))
    })

    test('takes a lock that is given twice, through two Holdfasts of one server', async () => {
      const [name, other] = threeNames()
      const [one, two] = [await harness.env.holdfast(), await harness.env.holdfast()]
      const multi = one.multiLock([one.lock(name), one.lock(other), two.lock(name)])
      expect(await settled(multi.using((lease) => lease.held))).toBe(true)
      expect(await stored([name, other])).toEqual([undefined, undefined])
    })

    test('the lease of a fenced lock among them has its token', async () => {
      const { multi } = await mixed()
      const lease = await settled(multi.acquire())
      expect(lease.leases[2]).toMatchObject({ token: expect.any(Number) as number, held: true })
    })

    for (const [i, [kind, make]] of lockTypes.entries())
      test(`takes none while somebody else has the ${kind}`, async () => {
        const { multi, those: lockNames } = await mixed()
        const other = await harness.env.holdfast()
        // A reader is kept out by a writer.
        const name = lockNames[i] ?? ''
        await (kind === 'read lock' ? other.readWriteLock(name).write : make(other, name)).acquire()
        expect(await settled(multi.tryAcquire())).toBeNull()
        // What an attempt without an answer may have taken is given back after it.
        const rest = async () => (await stored(lockNames)).filter((_, index) => index !== i)
        await harness.env.until(
          async () => (await rest()).every((one) => one === undefined),
          'the rest is free',
        )
      })

    test('of multi-locks takes their locks, each once', async () => {
      const holdfast = await harness.env.holdfast()
      const lockNames = threeNames()
      const lock = (index: number) => holdfast.lock(lockNames[index] ?? '')
      const multi = holdfast.multiLock([
        holdfast.multiLock([lock(0), lock(1)]),
        lock(1),
        holdfast.multiLock([lock(2), lock(0)]),
      ])
      expect(multi.name).toBe(lockNames.join(' + '))
      const lease = await multi.acquire()
      for (const name of lockNames)
        expect((await harness.env.read(name))?.value).toEqual({ [lease.owner]: 1 })
      expect(await lease.release()).toBe('released')
    })

    test('of plain locks under one of them keeps others out, and the other way round', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const other = await harness.env.holdfast()
      const lease = await multi.acquire()
      expect(await other.lock(lockNames[0]).tryAcquire()).toBeNull()
      await lease.release()
      expect(await other.lock(lockNames[0]).tryAcquire()).toMatchObject({ held: true })
    })
  }

  function nesting(): void {
    test('enters what the calling code holds, and takes the rest', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      await holdfast.lock(lockNames[1]).using(async (outer) => {
        await multi.using(async (lease) => {
          expect((await harness.env.read(lockNames[1]))?.value).toEqual({ [outer.owner]: 2 })
          expect((await harness.env.read(lockNames[0]))?.value).toEqual({ [lease.owner]: 1 })
        })
        expect((await stored(lockNames)).map((one) => one !== undefined)).toEqual([false, true, false])
        expect(outer).toMatchObject({ held: true, holdCount: 1 })
      })
      expect(await stored(lockNames)).toEqual([undefined, undefined, undefined])
    })

    test('is entered by its own kind and by each of its locks', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      await multi.using(async (lease) => {
        expect(await multi.tryUsing((again) => again.holdCount)).toEqual({ acquired: true, value: 2 })
        expect(await holdfast.lock(lockNames[2]).tryUsing((again) => again.holdCount)).toEqual({
          acquired: true,
          value: 2,
        })
        expect(lease.holdCount).toBe(1)
      })
    })

    test('explicitly, by within: the whole, or one of its locks', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      const lease = await multi.acquire()
      expect(await multi.using({ within: lease }, (again) => again.holdCount)).toBe(2)
      const [first] = lease.leases
      expect(await holdfast.lock(lockNames[0]).using({ within: first }, (again) => again.holdCount)).toBe(2)
      const unrelated = await holdfast.lock(harness.uniqueName()).acquire()
      await expect(multi.acquire({ within: unrelated })).rejects.toThrow(/within must be a lease of/)
    })

    test('siblings inside take turns, whatever the order of their locks', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      const gauge = new ConcurrencyGauge()
      const orders = [lockNames, [...lockNames].reverse(), [lockNames[1], lockNames[2]]]
      const work = multi.using(() =>
        Promise.all(
          orders.map((order) =>
            holdfast
              .multiLock(order.map((name) => holdfast.lock(name)))
              .using(() => gauge.run(() => eventLoopTurns())),
          ),
        ),
      )
      await settled(work)
      expect(gauge).toMatchObject({ peak: 1, total: 3 })
    })
  }

  function combinedLease(): void {
    harness.slow(
      'MultiLock: the loss of one is the loss of all; the others stay closed until the release',
      async () => {
        const lockNames = threeNames()
        const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: 1_500 })
        const multi = holdfast.multiLock(lockNames.map((name) => holdfast.lock(name)))
        const lost = collectEvents('holdfast:lost', multi.name)
        const lease = await multi.acquire()
        const { signal } = lease
        await harness.env.steal(lockNames[1], OTHER_OWNER, { kind: 'lock', ttlMs: 60_000 })
        await harness.env.until(() => signal.aborted, 'the signal aborts')
        expect(signal.reason).toMatchObject({
          code: 'HOLDFAST_LEASE_LOST',
          reason: 'stolen',
          lock: multi.name,
        })
        expect(lease).toMatchObject({ held: false, remaining: 0 })
        expect((await harness.env.read(lockNames[0]))?.value).toEqual({ [lease.owner]: 1 })
        expect(await lease.release()).toBe('stolen')
        expect(lost).toMatchObject([{ reason: 'stolen' }])
        expect((await stored(lockNames)).map((one) => one !== undefined)).toEqual([false, true, false])
      },
    )

    harness.slow('MultiLock: after a loss the rest is not renewed any more', async () => {
      const lockNames = threeNames()
      const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: 1_000 })
      const multi = holdfast.multiLock(lockNames.map((name) => holdfast.lock(name)))
      const lease = await multi.acquire()
      await harness.env.remove(lockNames[0])
      await harness.env.until(() => !lease.held, 'it is lost')
      await harness.env.until(
        async () => (await harness.env.read(lockNames[2])) === undefined,
        'the rest expires',
      )
    })

    harness.slow('MultiLock: without a lease time all are renewed', async () => {
      const lockNames = threeNames()
      const holdfast = await harness.env.holdfast({ lockWatchdogTimeout: 1_000 })
      const multi = holdfast.multiLock(lockNames.map((name) => holdfast.lock(name)))
      const lease = await multi.acquire()
      await harness.env.advance(1_500)
      expect(lease.held).toBe(true)
      expect((await stored(lockNames)).every((one) => one !== undefined)).toBe(true)
    })

    test('extend makes all last', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const lease = await multi.acquire({ leaseTime: 5_000 })
      await lease.extend(60_000)
      expect(lease.remaining).toBeGreaterThan(harness.guaranteedMs(50_000))
      for (const one of await stored(lockNames)) expect(one?.ttlMs).toBeGreaterThan(50_000)
    })

    test('extend finds out that one was stolen', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const lease = await multi.acquire({ leaseTime: 5_000 })
      await harness.env.steal(lockNames[2], OTHER_OWNER, { kind: 'lock', ttlMs: 60_000 })
      await expect(lease.extend(60_000)).rejects.toMatchObject({
        code: 'HOLDFAST_LEASE_LOST',
        reason: 'stolen',
      })
      expect(lease.held).toBe(false)
    })

    test('releases all though one is not ours any more, and tells the worst', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const lease = await multi.acquire()
      await harness.env.steal(lockNames[0], OTHER_OWNER, { kind: 'lock', ttlMs: 60_000 })
      expect(await lease.release()).toBe('stolen')
      expect(await stored(lockNames)).toMatchObject([{ value: { [OTHER_OWNER]: 1 } }, undefined, undefined])
    })

    harness.slow('MultiLock: the lease time begins when the last one is taken', async () => {
      const lockNames = threeNames()
      const [mine, other] = [await harness.env.holdfast(), await harness.env.holdfast()]
      // Of two kinds, so that no script takes all at once.
      const sorted = [...lockNames].sort()
      const second = (holdfast: Holdfast) =>
        harness.sessions ? holdfast.fencedLock(sorted[1] ?? '') : holdfast.mutex(sorted[1] ?? '')
      const locks = [mine.lock(sorted[0] ?? ''), second(mine)]
      const theirs = await second(other).acquire()
      const waiting = mine.multiLock(locks).acquire({ leaseTime: 2_000 })
      await harness.env.advance(1_500)
      await theirs.release()
      const lease = await settled(waiting)
      expect(lease.held).toBe(true)
      expect(lease.remaining).toBeGreaterThan(1_000)
      expect((await harness.env.read(sorted[0] ?? ''))?.ttlMs).toBeLessThanOrEqual(2_000)
    })

    test('minHold closes all for the rest of it', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const lease = await multi.acquire({ minHold: 40_000 })
      expect(await lease.release()).toBe('released')
      for (const one of await stored(lockNames)) expect(one?.ttlMs).toBeGreaterThan(30_000)
    })

    test('minHoldOnError: false frees all at once when the work fails', async () => {
      const { multi, those: lockNames } = await newMultiLock()
      const work = multi.using({ minHold: 40_000, minHoldOnError: false }, () =>
        Promise.reject(new Error('no')),
      )
      await expect(work).rejects.toThrow('no')
      expect(await stored(lockNames)).toEqual([undefined, undefined, undefined])
    })

    test('isLocked, isHeldBy, remainingTime, forceRelease are about all', async () => {
      const { multi, those: lockNames, holdfast } = await newMultiLock()
      expect([await multi.isLocked(), await multi.remainingTime()]).toEqual([false, 0])
      const one = await holdfast.lock(lockNames[1]).acquire({ leaseTime: 9_000 })
      expect([await multi.isLocked(), await multi.isHeldBy(one.owner)]).toEqual([true, false])
      expect(await multi.remainingTime()).toBeGreaterThan(5_000)
      expect(await multi.forceRelease()).toBe(true)
      expect(await multi.forceRelease()).toBe(false)
      expect(await one.release()).toBe('stolen')
    })
  }

  function validation(): void {
    test('refuses an empty list, and what is no lock', async () => {
      const holdfast = await harness.env.holdfast()
      expect(() => holdfast.multiLock([])).toThrow(RangeError)
      const bad: unknown[] = [
        undefined,
        null,
        'a name',
        {},
        [{}],
        [undefined],
        [holdfast],
        [holdfast.lock('a'), 7],
      ]
      for (const locks of bad) expect(() => holdfast.multiLock(locks as ExclusiveLock[])).toThrow(TypeError)
    })

    test('refuses two kinds of lock under one name', async () => {
      const holdfast = await harness.env.holdfast()
      const name = harness.uniqueName()
      const { read, write } = holdfast.readWriteLock(name)
      expect(() => holdfast.multiLock([read, write])).toThrow(RangeError)
      expect(() => holdfast.multiLock([holdfast.lock(name), holdfast.fencedLock(name)])).toThrow(RangeError)
    })

    test('of a lock that does not re-enter throws inside of it', async () => {
      const holdfast = await harness.env.holdfast()
      const name = harness.uniqueName()
      const plain = holdfast.lock(name, { reentrant: false })
      const multi = holdfast.multiLock([holdfast.lock(name), plain, holdfast.lock(harness.uniqueName())])
      await multi.using(async () => {
        await expect(multi.acquire()).rejects.toMatchObject({ code: 'HOLDFAST_SELF_HELD' })
      })
      expect(holdfast.stats().held).toBe(0)
    })
  }

  function progress(): void {
    harness.slow('MultiLock: overlapping sets of many callers: all get through, one at a time', async () => {
      const lockNames = [...threeNames(), harness.uniqueName()]
      const holdfasts = [
        await harness.env.holdfast(),
        await harness.env.holdfast(),
        await harness.env.holdfast(),
      ]
      const gauges = new Map(lockNames.map((name) => [name, new ConcurrencyGauge()]))
      const enterAll = (sets: readonly string[]): Promise<unknown> =>
        sets.reduceRight<() => Promise<unknown>>(
          (inner, name) => async () => gauges.get(name)?.run(inner),
          () => eventLoopTurns(2),
        )()
      const callers = Array.from({ length: 24 }, async (_, i) => {
        const holdfast = holdfasts[i % 3] ?? holdfasts[0]
        const [one = '', two = ''] = [lockNames[i % 4], lockNames[(i + 1 + (i % 2)) % 4]]
        const locks = (i % 3 === 0 ? [one, two] : [two, one]).map((name) => holdfast?.lock(name))
        await holdfast?.multiLock(locks as ExclusiveLock[]).using(() => enterAll([one, two]))
      })
      await settled(Promise.all(callers))
      for (const gauge of gauges.values()) expect(gauge.peak).toBe(1)
    })

    harness.slow(
      'MultiLock: nested multi-locks with overlapping sets, in a circle, get through',
      async () => {
        const lockNames = threeNames()
        const callers = lockNames.map(async (_, i) => {
          const holdfast = await harness.env.holdfast()
          const lock = (index: number) => holdfast.lock(lockNames[index % 3] ?? '')
          const pair = (from: number) => holdfast.multiLock([lock(from + 1), lock(from)])
          for (let round = 0; round < 5; round++)
            await pair(i).using(async () => {
              await eventLoopTurns()
              // It wants one more; what it has, its neighbours want.
              const more: Lease | null = await pair(i + 1).tryAcquire({ waitTime: 1_000 })
              await more?.release()
            })
        })
        await settled(Promise.all(callers))
        expect(await stored(lockNames)).toEqual([undefined, undefined, undefined])
      },
    )
  }
}
