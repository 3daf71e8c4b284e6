/** A changed `permits` option on ZooKeeper, where reading the total and taking a permit are separate requests. */
import { expect, test } from 'vitest'
import { systemClock, type Clock } from '../../../../src/util/clock.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { openFixture } from './fixture.ts'

const HOUR_MS = 3_600_000
const fixture = startForSuite(openFixture)

async function readCap(name: string): Promise<number | undefined> {
  await fixture().other.sync('/')
  const { data } = await fixture().other.getData(`/${name}/permits`)
  return (JSON.parse(data.toString()) as { option: [number, number?] }).option[1]
}

test("an acquire is not granted against another caller's higher option", async () => {
  const name = 'raised-meanwhile'
  const { holdfast, cable } = await fixture().proxied()
  const lower = holdfast.permitSemaphore(name, { permits: 1 })
  await lower.using(() => undefined)
  const create = cable.holdRequest(/-lease-/)
  const call = lower.tryAcquire()
  await create.reached
  await (await fixture().holdfast()).permitSemaphore(name, { permits: 3 }).acquire()
  create.release()
  expect(await call).toBeNull()
  expect([await lower.total(), await lower.acquired()]).toEqual([1, 1])
})

test("a cap is measured on the server's clock, not on those of the callers", async () => {
  const skewed = async (permits: number, skewMs: number) => {
    const clock: Clock = { ...systemClock, wall: () => systemClock.wall() + skewMs }
    return (await fixture().holdfast({ clock })).permitSemaphore('skewed', { permits })
  }
  const [higher, lower] = [await skewed(3, HOUR_MS), await skewed(1, -HOUR_MS)]
  for (const semaphore of [higher, lower, higher]) await semaphore.using(() => undefined)
  expect(await higher.total()).toBe(1)
})

test('only a refusal of the lower option renews a cap, and the higher option applies after its end', async () => {
  const name = 'renewed'
  const holdfast = await fixture().holdfast()
  const [higher, lower] = [3, 1].map((permits) => holdfast.permitSemaphore(name, { permits }))
  const capUntil = (endMs: number) =>
    fixture().other.setData(`/${name}/permits`, Buffer.from(JSON.stringify({ count: 1, option: [1, endMs] })))
  await lower?.using(() => undefined)
  const endMs = Date.now() + 25_000
  await capUntil(endMs)
  await lower?.acquire()
  expect([await higher?.tryAcquire(), await readCap(name)]).toEqual([null, endMs])
  expect(await lower?.tryAcquire()).toBeNull()
  expect(await readCap(name)).toBeGreaterThan(endMs + 30_000)
  await capUntil(Date.now() - 10_000)
  await higher?.acquire(2)
  expect(await readCap(name)).toBeUndefined()
})
