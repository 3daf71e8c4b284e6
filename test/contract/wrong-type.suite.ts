import { describe, expect, test } from 'vitest'
import type { ExclusiveLock } from '../../src/index.ts'
import { lockOf, OTHER_OWNER, TRAITS, type LockKind, type LockHarness } from './harness.ts'

const calls: readonly (readonly [name: string, call: (lock: ExclusiveLock) => Promise<unknown>])[] = [
  ['acquire', (lock) => lock.acquire()],
  ['acquire with a waitTime', (lock) => lock.acquire({ waitTime: 10_000 })],
  ['tryAcquire', (lock) => lock.tryAcquire()],
  ['using', (lock) => lock.using(() => 0)],
  ['tryUsing', (lock) => lock.tryUsing(() => 0)],
  ['isLocked', (lock) => lock.isLocked()],
  ['isHeldBy', (lock) => lock.isHeldBy(OTHER_OWNER)],
  ['remainingTime', (lock) => lock.remainingTime()],
  ['forceRelease', (lock) => lock.forceRelease()],
]

/** Tests that unrelated data in the lock's key causes `WrongTypeError` and is never modified. */
export function wrongType({ harness, kind, newLock }: LockHarness): void {
  describe.for(['list', 'hash'] as const)("with an unrelated %s in the lock's key", (type) => {
    test('every method rejects with WrongTypeError and leaves the data unchanged', async () => {
      const name = harness.uniqueName()
      await harness.env.writeUnrelatedData(name, type)
      const before = await harness.env.read(name)
      const mine = await newLock(name, { keyPrefix: '' })
      for (const [what, call] of calls) {
        await expect(harness.env.settled(call(mine)), what).rejects.toMatchObject({
          name: 'WrongTypeError',
          code: 'HOLDFAST_WRONG_TYPE',
          lock: name,
          key: name,
        })
      }
      expect(await harness.env.read(name)).toEqual(before)
    })

    harness.timed('a waiter rejects if the data appears while it waits', async () => {
      const name = harness.uniqueName()
      await (await newLock(name)).acquire()
      const waiter = (await newLock(name)).acquire({ pollInterval: 20 })
      waiter.catch(() => undefined)
      await harness.env.advance(30)
      await harness.env.writeUnrelatedData(name, type)
      await expect(harness.env.settled(waiter)).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE' })
    })
  })

  test('every lock method rejects with WrongTypeError while an incompatible lock type holds the name', async () => {
    const name = harness.uniqueName()
    const holdfast = await harness.env.holdfast()
    const lease = await lockOf(otherThan(kind, harness.sessions), holdfast, name).acquire()
    const before = (await harness.env.read(name))?.value
    const mine = await newLock(name)
    for (const [what, call] of calls)
      await expect(harness.env.settled(call(mine)), what).rejects.toMatchObject({
        code: 'HOLDFAST_WRONG_TYPE',
      })
    expect((await harness.env.read(name))?.value).toEqual(before)
    expect(await lease.release()).toBe('released')
  })

  const sides = kind === 'read' || kind === 'write' ? [] : (['read', 'write'] as const)
  test.for(sides)(
    'every lock method rejects with WrongTypeError while a %s lock holds the name',
    async (side) => {
      const name = harness.uniqueName()
      const lease = await (await harness.env.holdfast()).readWriteLock(name)[side].acquire()
      const mine = await newLock(name)
      for (const [what, call] of calls)
        await expect(harness.env.settled(call(mine)), what).rejects.toMatchObject({
          code: 'HOLDFAST_WRONG_TYPE',
        })
      expect(lease.held).toBe(true)
      expect(await lease.release()).toBe('released')
      expect(await harness.env.settled(mine.using(() => 'free'))).toBe('free')
    },
  )

  test('WrongTypeError.key includes the keyPrefix', async () => {
    const name = harness.uniqueName()
    await harness.env.writeUnrelatedData(`shop:${name}`, 'list')
    const mine = await newLock(name, { keyPrefix: 'shop:' })
    await expect(mine.acquire()).rejects.toMatchObject({ lock: name, key: `shop:${name}` })
  })
}

/** Returns an incompatible lock type. ZooKeeper has no mutex, so a read/write lock is used there. */
function otherThan(kind: LockKind, sessions: boolean): LockKind {
  if (sessions) return kind === 'read' || kind === 'write' ? 'lock' : 'write'
  return TRAITS[kind].storedAsHash ? 'mutex' : 'lock'
}
