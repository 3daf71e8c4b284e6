/** The part of the waitlist's suite in which writers meet readers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { NAME, type Fleet, type FleetSpec, type Member } from './fleet.ts'

/** Runs `work` while three readers overlap, so that they never all leave by themselves. */
async function besideReaders(fleet: Fleet, work: () => Promise<unknown>): Promise<void> {
  let isDone = false
  const reads = (await fleet.addMany('reader', 3)).map(async ({ process, holdfast }, i) => {
    await sleep(15 * i)
    while (!isDone) await process.run(() => holdfast.readWriteLock(NAME).read.using(() => sleep(45)))
  })
  await sleep(200)
  await work()
  isDone = true
  await Promise.all(reads)
}

export function writersSuite(
  spec: FleetSpec,
  scenario: (title: string, body: (fleet: Fleet) => Promise<void>) => void,
): void {
  scenario('serves writers in order behind readers', async (fleet) => {
    const writers = await fleet.addMany('w', 3)
    await besideReaders(fleet, () => fleet.compete(writers, 1_500, 5))
    expect(fleet.order).toMatch(/(\S+ \S+ \S+) \1 \1/)
    expect(Math.max(...fleet.grants.map(({ waitedMs }) => waitedMs))).toBeLessThan(500)
  })

  scenario('serves writers that have waited for a second before a later reader', async (fleet) => {
    const { process, holdfast } = await fleet.add('reader')
    // The reader would win every race.
    process.link.latencyMs = 0.8
    const writers = await fleet.addMany('w', 5)
    const orderAtSecondRead = process.run(async () => {
      const { read } = holdfast.readWriteLock(NAME)
      await read.using(() => sleep(1_700))
      return read.using(() => fleet.order)
    })
    // On PostgreSQL, these writes are too short for the next writer to subscribe before it reserves.
    const holdMs = spec.store === 'redis' ? 3 : 12
    await Promise.all(writers.map((writer, i) => sleep(100 * (i + 1)).then(() => writer.call(holdMs))))
    expect(await orderAtSecondRead).toBe('w1 w2 w3 w4 w5')
  })

  if (spec.store === 'redis')
    scenario('lets readers in between writers with very short holds', async (fleet) => {
      const { process, holdfast } = await fleet.add('reader')
      const writes = fleet.compete(await fleet.addMany('w', 3), 1_000, 5)
      for (let i = 0; i < 5; i++) {
        await sleep(100)
        await process.run(() => holdfast.readWriteLock(NAME).read.using({ waitTime: 200 }, () => 1))
      }
      expect(new Set(await writes)).toEqual(new Set(['served']))
    })

  scenario('stores no pause when a writer that holds back readers loses the first place', async (fleet) => {
    const [reader, slow, quick] = (await fleet.addMany('w', 3)) as [Member, Member, Member]
    const read = reader.process.run(() => reader.holdfast.readWriteLock(NAME).read.using(() => sleep(900)))
    await sleep(50)
    const calls = [slow.call()]
    slow.process.pause()
    await sleep(50)
    calls.push(quick.call())
    await sleep(600)
    slow.process.resume()
    await Promise.all([read, ...calls])
    expect(fleet.order).toBe('w2 w3')
    // During a pause, this writer could not hold back the readers.
    await besideReaders(fleet, () => quick.call())
    expect(fleet.grants.at(-1)?.waitedMs).toBeLessThan(500)
  })

  scenario('lets a writer behind dead writers hold back readers', async (fleet) => {
    const { release } = await fleet.hold()
    const [writer, dead] = [await fleet.add('w'), await fleet.addMany('dead', 3)]
    await fleet.lineUpAndForget(dead)
    for (const { process } of dead) process.kill()
    await release()
    await besideReaders(fleet, () => writer.call())
    expect(fleet.grants.at(-1)?.waitedMs).toBeLessThan(1_000)
  })
}
