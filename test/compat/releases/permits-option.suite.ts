/** Checks that the latest release and today's version share the record of a semaphore's `permits` option. */
import { expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import type { Library } from './libraries.ts'
import { HELD, newName } from './objects.ts'
import type { Store } from './stores.ts'

/** Takes and returns a permit with this option, and resolves to the total. */
async function totalAfterUse(holdfast: Holdfast, name: string, permits: number): Promise<number> {
  const semaphore = holdfast.permitSemaphore(name, { permits })
  await semaphore.using(() => undefined)
  return semaphore.total()
}

/** Declares the tests in which `first` writes the record. */
export function permitsOptionSuite(store: Store, first: Library, second: Library): void {
  const setUp = async () => ({
    name: newName(),
    mine: await store.holdfast(first),
    theirs: await store.holdfast(second),
  })

  test('permits option: an option that one version has lowered caps the other', async () => {
    const { name, mine, theirs } = await setUp()
    expect(await totalAfterUse(theirs, name, 4)).toBe(4)
    expect(await totalAfterUse(mine, name, 2)).toBe(2)
    expect(await totalAfterUse(theirs, name, 4)).toBe(2)
    expect(await totalAfterUse(theirs, name, 1)).toBe(1)
  })

  test("permits option: one version obeys the other's marked total, and keeps the mark until delete()", async () => {
    const { name, mine, theirs } = await setUp()
    await mine.permitSemaphore(name).set(2)
    const semaphore = theirs.permitSemaphore(name, { permits: 4 })
    const lease = await semaphore.acquire(2, HELD)
    expect([await semaphore.tryAcquire(), await lease.release()]).toEqual([null, 'released'])
    for (const holdfast of [theirs, mine])
      for (const permits of [1, 2, 5]) expect(await totalAfterUse(holdfast, name, permits)).toBe(2)
    expect(await semaphore.delete()).toBe(true)
    expect(await totalAfterUse(mine, name, 5)).toBe(5)
  })

  test("permits option: one version does not take the other's marked total below 0 for an option", async () => {
    const { name, mine, theirs } = await setUp()
    await mine.permitSemaphore(name).add(-1)
    const semaphore = theirs.permitSemaphore(name, { permits: 4 })
    expect([await semaphore.tryAcquire(), await semaphore.total()]).toEqual([null, -1])
  })
}
