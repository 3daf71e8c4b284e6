/** Checks that the latest release and today's version share the record of a semaphore's `permits` option. */
import { expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import { CURRENT, type Library } from './libraries.ts'
import { HELD, newName } from './objects.ts'
import type { Store } from './stores.ts'

/** Takes and returns a permit with this option, and resolves to the total. */
async function totalAfterUse(holdfast: Holdfast, name: string, permits: number): Promise<number> {
  const semaphore = holdfast.permitSemaphore(name, { permits })
  await semaphore.using(() => undefined)
  return semaphore.total()
}

export function permitsOptionSuite(release: Library, store: Store): void {
  const both = async (): Promise<readonly [Holdfast, Holdfast]> => [
    await store.holdfast(release),
    await store.holdfast(CURRENT),
  ]

  test.for(['the release', "today's version"])(
    'an option that %s has lowered caps the other',
    async (first) => {
      const name = newName()
      const [old, current] = await both()
      const [mine, theirs] = first === 'the release' ? [old, current] : [current, old]
      expect(await totalAfterUse(theirs, name, 4)).toBe(4)
      expect(await totalAfterUse(mine, name, 2)).toBe(2)
      expect(await totalAfterUse(theirs, name, 4)).toBe(2)
      expect(await totalAfterUse(theirs, name, 1)).toBe(1)
    },
  )

  test('the release obeys a marked total, and leaves the mark while its option differs', async () => {
    const name = newName()
    const [old, current] = await both()
    await current.permitSemaphore(name).set(2)
    const theirs = old.permitSemaphore(name, { permits: 4 })
    const lease = await theirs.acquire(2, HELD)
    expect([await theirs.tryAcquire(), await lease.release()]).toEqual([null, 'released'])
    expect(await totalAfterUse(old, name, 1)).toBe(2)
    for (const permits of [2, 5]) expect(await totalAfterUse(current, name, permits)).toBe(2)
    expect(await theirs.delete()).toBe(true)
    expect(await totalAfterUse(current, name, 5)).toBe(5)
  })

  test('the release takes no marked total below 0 for an option', async () => {
    const name = newName()
    const [old, current] = await both()
    await current.permitSemaphore(name).add(-1)
    const theirs = old.permitSemaphore(name, { permits: 4 })
    expect([await theirs.tryAcquire(), await theirs.total()]).toEqual([null, -1])
  })

  test('the release drops the mark if its option equals the total, and another set() restores it', async () => {
    const name = newName()
    const [old, current] = await both()
    const semaphore = current.permitSemaphore(name)
    await semaphore.set(5)
    await totalAfterUse(old, name, 5)
    expect(await semaphore.totalSource()).toBe('option')
    await semaphore.set(5)
    for (const permits of [5, 3]) expect(await totalAfterUse(current, name, permits)).toBe(5)
  })

  test("the release's option applies after resetTotal()", async () => {
    const name = newName()
    const [old, current] = await both()
    await current.permitSemaphore(name).set(5)
    await current.permitSemaphore(name).resetTotal()
    expect(await totalAfterUse(old, name, 3)).toBe(3)
  })

  test("a total from the release's set() stands until an option equals it", async () => {
    const name = newName()
    const [old, current] = await both()
    await current.permitSemaphore(name).set(4)
    await old.permitSemaphore(name).set(7)
    const totals = []
    for (const permits of [4, 9, 7, 9]) totals.push(await totalAfterUse(current, name, permits))
    expect(totals).toEqual([7, 7, 7, 9])
  })
}
