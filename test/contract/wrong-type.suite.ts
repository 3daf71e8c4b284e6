import { describe, expect, test } from 'vitest'
import type { ExclusiveLock } from '../../src/index.js'
import { lockOf, OTHER_OWNER, TRAITS, type LockKind, type LockHarness } from './harness.js'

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

/** Somebody's data under the lock's name: said clearly, and never touched. */
export function wrongType({ harness, kind, newLock }: LockHarness): void {
  describe.for(['list', 'hash'] as const)('a %s of somebody else under the name', (type) => {
    test('is WrongTypeError for every call, and stays as it is', async () => {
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

    test('that comes while a caller waits ends the waiting', async () => {
      const name = harness.uniqueName()
      await (await newLock(name)).acquire()
      const waiter = (await newLock(name)).acquire({ pollInterval: 20 })
      waiter.catch(() => undefined)
      await harness.env.advance(30)
      await harness.env.writeUnrelatedData(name, type)
      await expect(harness.env.settled(waiter)).rejects.toMatchObject({ code: 'HOLDFAST_WRONG_TYPE' })
    })
  })

  test('the other kind of lock under the name is wrong too', async () => {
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
  test.for(sides)('so is a read/write lock, while it is held to %s', async (side) => {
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
  })

  test('the key in the error is the one in the engine', async () => {
    const name = harness.uniqueName()
    await harness.env.writeUnrelatedData(`shop:${name}`, 'list')
    const mine = await newLock(name, { keyPrefix: 'shop:' })
    await expect(mine.acquire()).rejects.toMatchObject({ lock: name, key: `shop:${name}` })
  })
}

/** A lock of another kind. Where there are sessions there is no mutex. */
function otherThan(kind: LockKind, sessions: boolean): LockKind {
  if (sessions) return kind === 'read' || kind === 'write' ? 'lock' : 'write'
  return TRAITS[kind].storedAsHash ? 'mutex' : 'lock'
}
