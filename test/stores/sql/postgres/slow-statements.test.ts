/** Operations of several round trips, of which each is in time but not their sum. Runs on simulated time. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Holdfast, Lease } from '../../../../src/index.ts'
import { openFixtureForEachTest } from '../../../faults/databases/each-test.ts'
import { POSTGRES, type DatabaseFixture } from '../../../faults/databases/fixture.ts'
import { currentProcess } from '../../../sim/core/process.ts'
import { currentSimulation } from '../../../sim/core/simulation.ts'

const COMMAND_TIMEOUT_MS = 3_000

let fixture: DatabaseFixture
let holdfast: Holdfast
let name: string
openFixtureForEachTest(POSTGRES, (opened) => {
  fixture = opened
  holdfast = opened.holdfast()
  name = crypto.randomUUID()
})

function delayReplies(ms: number): void {
  const process = currentProcess()
  if (process !== undefined) process.link.replyDelayMs = ms
}

/** Slows this process down, while a nearby one changes the row between any two of its statements. */
async function loseEveryRace(statementMs = 400): Promise<void> {
  const rival = currentSimulation().spawn('rival')
  const connection = await rival.run(() => fixture.connection())
  const bump = `UPDATE holdfast_locks SET version = version + 1 ${fixture.where(name)}`
  let isRunning = true
  const running = rival.run(async () => {
    while (isRunning) {
      await connection.query(bump)
      await sleep(statementMs / 2)
    }
  })
  fixture.defer(() => {
    isRunning = false
    delayReplies(0)
    return running
  })
  delayReplies(statementMs)
}

async function durationOf(work: Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work
  return performance.now() - startMs
}

const permits = () => holdfast.permitSemaphore(name, { permits: 5 })
const reader = () => holdfast.readWriteLock(name).read

test.for<[string, number, () => Promise<Lease>]>([
  ['a permit', 400, () => permits().acquire()],
  ['a read lock', 400, () => reader().acquire()],
  ['a read lock', 1_100, () => reader().acquire()],
])('a holder keeps and releases %s on a busy row, with statements of %i ms', async ([, ms, acquire]) => {
  const lease = await acquire()
  await loseEveryRace(ms)
  await sleep(45_000)
  expect(lease.held).toBe(true)
  expect(await lease.release()).toBe('released')
})

test("a plain semaphore's permit is taken and returned on a busy row", async () => {
  const semaphore = holdfast.semaphore(name, { permits: 5 })
  await semaphore.using(() => undefined)
  await loseEveryRace()
  const grant = await semaphore.acquire()
  expect(await grant.release()).toBe('released')
  expect(await semaphore.available()).toBe(5)
})

test('a lease is extended on a busy row', async () => {
  const lease = await reader().acquire({ leaseTime: 20_000 })
  await loseEveryRace()
  await lease.extend(60_000)
  await sleep(20_000)
  expect(lease.held).toBe(true)
})

test('a latch is counted down on a busy row', async () => {
  const latch = holdfast.countDownLatch(name)
  await latch.trySetCount(3)
  await loseEveryRace()
  expect(await latch.countDown()).toBe(2)
})

test('a permit is released by its id on a busy row', async () => {
  const { owner: id } = await permits().acquire()
  await loseEveryRace()
  await permits().release(id)
  expect(await permits().available()).toBe(5)
})

test.for([0, 3_500])(
  'an advancing acquire still ends in time, with a waitTime of %i ms',
  async (waitTime) => {
    await fixture.holdfast().readWriteLock(name).read.acquire()
    await reader().isLocked()
    await loseEveryRace(900)
    const call = expect(reader().tryAcquire({ waitTime })).rejects.toMatchObject({ name: 'UnavailableError' })
    expect(await durationOf(call)).toBeCloseTo(waitTime || COMMAND_TIMEOUT_MS, -2)
  },
)

test('a release gives up one commandTimeout after its last answered step', async () => {
  const lease = await holdfast.lock(name).acquire()
  await loseEveryRace()
  const release = lease.release()
  await sleep(2_000)
  delayReplies(60_000)
  expect(await durationOf(release)).toBeLessThan(COMMAND_TIMEOUT_MS + 400)
  expect(await release).toBe('unknown')
})

test('a change that has advanced is not retried after its timeout, as it would be after a stall', async () => {
  const latch = holdfast.countDownLatch(name)
  await latch.trySetCount(3)
  await loseEveryRace(900)
  const call = expect(latch.countDown()).rejects.toMatchObject({ name: 'UnavailableError' })
  await sleep(3_000)
  delayReplies(60_000)
  expect(await durationOf(call)).toBeLessThan(COMMAND_TIMEOUT_MS + 900)
})

test('a release that never wins its row gives up after five command timeouts', async () => {
  const lease = await holdfast.lock(name).acquire()
  await loseEveryRace()
  expect(await durationOf(lease.release())).toBeCloseTo(5 * COMMAND_TIMEOUT_MS, -2)
})

test('retries on a row that stays locked gain no time', async () => {
  const lease = await reader().acquire()
  await fixture.query('BEGIN')
  await fixture.query(`SELECT FROM holdfast_locks ${fixture.where(name)} FOR UPDATE`)
  expect(await durationOf(lease.release())).toBeLessThan(COMMAND_TIMEOUT_MS + 50)
  await fixture.query('ROLLBACK')
})

test('an acquire that has advanced gives up on a silent server after unavailableAfter', async () => {
  await reader().acquire()
  await loseEveryRace(900)
  const call = expect(reader().acquire()).rejects.toMatchObject({ name: 'UnavailableError' })
  await sleep(3_000)
  delayReplies(60_000)
  expect(await durationOf(call)).toBeLessThan(10_000 + 500)
})
