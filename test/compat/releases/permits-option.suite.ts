/** Checks a release that does not know the record of a semaphore's `permits` option beside today's version. */
import { expect, test } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import { CURRENT, type Library } from './libraries.js'
import { HELD, newName } from './objects.js'
import type { Store } from './stores.js'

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

  test('the release obeys a total that an option has lowered, and can change and delete it', async () => {
    const name = newName()
    const [old, current] = await both()
    for (const permits of [4, 2]) expect(await totalAfterUse(current, name, permits)).toBe(permits)
    const theirs = old.permitSemaphore(name, { permits: 4 })
    const lease = await theirs.acquire(2, HELD)
    expect([await theirs.tryAcquire(), await theirs.total(), await lease.release()]).toEqual([
      null,
      2,
      'released',
    ])
    await theirs.add(1)
    expect(await totalAfterUse(current, name, 2)).toBe(3)
    expect(await theirs.delete()).toBe(true)
    expect(await totalAfterUse(current, name, 5)).toBe(5)
  })

  test("the release's total stays until an option has equalled it, and then follows", async () => {
    const name = newName()
    const [old, current] = await both()
    await totalAfterUse(old, name, 4)
    const totals = []
    for (const permits of [2, 4, 5, 2]) totals.push(await totalAfterUse(current, name, permits))
    expect(totals).toEqual([4, 4, 5, 2])
  })

  test("a total from the release's set() stands", async () => {
    const name = newName()
    const [old, current] = await both()
    await totalAfterUse(current, name, 4)
    await old.permitSemaphore(name).set(7)
    for (const permits of [4, 2, 9]) expect(await totalAfterUse(current, name, permits)).toBe(7)
  })
}
