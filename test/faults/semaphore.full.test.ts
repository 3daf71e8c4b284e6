/** The plain semaphore, whose permits have no owner or lease: wrong counts and missed wake-ups. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { simulateEachTest } from '../sim/each-test.ts'
import { eventually } from '../support/eventually.ts'
import { openFixture } from './support/fixture.ts'
import { eventsFor, markHandled, IDLE, untilSubscribed } from './support/helpers.ts'

simulateEachTest()

const NAME = 'downloads'
const CHANNEL = `redisson_sc:{${NAME}}`

test('fault 80: semaphore permits of a killed process stay missing until add() restores them', async () => {
  await using fixture = await openFixture()
  const semaphore = fixture.holdfast().semaphore(NAME, { permits: 2 })
  const { process, holdfast } = fixture.spawn('holder')
  await process.run(() => holdfast.semaphore(NAME, { permits: 2 }).acquire(2))
  process.kill()
  expect(await semaphore.available()).toBe(0)
  const waiter = semaphore.acquire()
  await untilSubscribed(fixture, CHANNEL)
  // An operator restores the permits.
  await fixture.holdfast().semaphore(NAME).add(2)
  expect((await waiter).permits).toBe(1)
})

test('fault 81: releasing semaphore permits twice returns them only once, and a release does not recreate a deleted counter', async () => {
  await using fixture = await openFixture()
  const semaphore = fixture.holdfast().semaphore(NAME, { permits: 2 })
  const [first, second] = [await semaphore.acquire(), await semaphore.acquire()]
  await Promise.all([first.release(), first.release(), first[Symbol.asyncDispose]()])
  expect(await semaphore.available()).toBe(1)
  // The counter is deleted, so the release reports 'gone' instead of recreating it.
  await fixture.command('DEL', NAME)
  expect(await second.release()).toBe('gone')
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
})

test('fault 82: 100 concurrent callers initialise a semaphore once', async () => {
  await using fixture = await openFixture()
  const starters = Array.from({ length: 4 }, () => fixture.holdfast())
  const grants = await Promise.all(
    Array.from({ length: 100 }, (_, i) =>
      starters[i % 4]
        ?.semaphore(NAME, { permits: 5 })
        .tryAcquire()
        .then((grant) => grant ?? undefined),
    ),
  )
  const taken = grants.filter((grant) => grant !== undefined)
  expect(taken).toHaveLength(5)
  expect(await fixture.command('GET', NAME)).toBe('0')
  // A counter at zero is still initialised.
  expect(await fixture.holdfast().semaphore(NAME).trySet(5)).toBe(false)
  await Promise.all(taken.map((grant) => grant.release()))
  expect(await fixture.command('GET', NAME)).toBe('5')
})

test('fault 83: acquiring from an uninitialised semaphore rejects at once', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast()
  const semaphore = holdfast.semaphore(NAME)
  await expect(semaphore.acquire()).rejects.toMatchObject({ code: 'HOLDFAST_NOT_INITIALISED', lock: NAME })
  await expect(semaphore.tryAcquire(1, { waitTime: 60_000 })).rejects.toMatchObject({
    code: 'HOLDFAST_NOT_INITIALISED',
  })
  expect(holdfast.stats()).toEqual(IDLE)
  expect((await holdfast.semaphore(NAME, { permits: 3 }).acquire()).permits).toBe(1)
})

test.each(['one step', 'two steps'] as const)(
  'fault 84: a waiter for two semaphore permits gets them when they are released in %s',
  async (how) => {
    await using fixture = await openFixture()
    const [ours, theirs] = [fixture.holdfast(), fixture.holdfast()]
    const sizes = how === 'one step' ? [2] : [1, 1]
    const semaphore = ours.semaphore(NAME, { permits: 2 })
    const held = await Promise.all(sizes.map((size) => semaphore.acquire(size)))
    const wakeups = fixture.record('holdfast:wakeup')
    const waiter = theirs.semaphore(NAME).acquire(2)
    await untilSubscribed(fixture, CHANNEL)
    await eventually(
      () => eventsFor(wakeups, NAME).some(({ cause }) => cause === 'resync'),
      'the waiter retries after subscribing',
    )
    for (const grant of held) await grant.release()
    expect((await waiter).permits).toBe(2)
    // A message woke the waiter, not a poll.
    expect(eventsFor(wakeups, NAME).at(-1)).toMatchObject({ cause: 'message' })
  },
)

test('fault 84: large and small semaphore requests from several instances are all served', async () => {
  await using fixture = await openFixture()
  const holdfasts = [fixture.holdfast(), fixture.holdfast(), fixture.holdfast()]
  await holdfasts[0]?.semaphore(NAME).trySet(3)
  let taken = 0
  let peak = 0
  const sizes = Array.from({ length: 90 }, (_, i) => (i % 3) + 1)
  await Promise.all(
    sizes.map((size, i) =>
      holdfasts[i % 3]?.semaphore(NAME).using(size, { waitTime: 60_000 }, async () => {
        taken += size
        peak = Math.max(peak, taken)
        await sleep(2)
        taken -= size
      }),
    ),
  )
  expect(peak).toBeLessThanOrEqual(3)
  expect(await fixture.command('GET', NAME)).toBe('3')
  for (const holdfast of holdfasts) expect(holdfast.stats()).toEqual(IDLE)
})

test('fault 85: a semaphore waiter finds permits released while its subscriber was disconnected', async () => {
  await using fixture = await openFixture()
  const [ours, theirs] = [fixture.holdfast(), fixture.holdfast()]
  const held = await theirs.semaphore(NAME, { permits: 1 }).acquire()
  const wakeups = fixture.record('holdfast:wakeup')
  const waiter = ours.semaphore(NAME).acquire()
  await untilSubscribed(fixture, CHANNEL)
  await eventually(
    () => eventsFor(wakeups, NAME).some(({ cause }) => cause === 'resync'),
    'the waiter retries after subscribing',
  )
  const before = eventsFor(wakeups, NAME).length
  await fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
  await held.release()
  expect((await waiter).permits).toBe(1)
  expect(eventsFor(wakeups, NAME).length).toBeGreaterThan(before)
})

test('fault 85: a semaphore waiter falls back to polling if SUBSCRIBE is refused', async () => {
  await using fixture = await openFixture()
  await fixture.command('ACL', 'SETUSER', 'deaf', 'on', '>secret', '~*', '+@all', 'resetchannels')
  const restricted = fixture.holdfast({}, fixture.ioredis({ username: 'deaf', password: 'secret' }))
  const diagnoses = fixture.record('holdfast:diagnosis')
  const held = await fixture.holdfast().semaphore(NAME, { permits: 1 }).acquire()
  const waiter = restricted.semaphore(NAME).acquire()
  await eventually(
    () => diagnoses.some(({ kind }) => kind === 'subscribe-failed'),
    'the diagnosis is published',
  )
  await held.release()
  const grant = await waiter
  await grant.release()
  expect(diagnoses.map(({ kind }) => kind)).toContain('unannounced')
  expect(await fixture.command('GET', NAME)).toBe('1')
})

test('fault 88: waiters on 100 semaphores are all served in arrival order', async () => {
  await using fixture = await openFixture()
  const waits = fixture.record('holdfast:acquire:wait')
  const holdfast = fixture.holdfast()
  const names = Array.from({ length: 100 }, (_, i) => `limit:${i}`)
  const semaphores = names.map((name) => holdfast.semaphore(name, { permits: 1 }))
  const held = await Promise.all(semaphores.map((semaphore) => semaphore.acquire(1)))
  const order = new Map<string, number[]>(names.map((name) => [name, []]))
  const calls = semaphores.flatMap((semaphore) =>
    Array.from({ length: 20 }, (_, i) =>
      semaphore.using(1, { waitTime: 60_000 }, async () => {
        order.get(semaphore.name)?.push(i)
        await sleep(1)
      }),
    ),
  )
  // Until a call is known to be waiting, all calls try at once and the order is undefined.
  await eventually(() => waits.length === calls.length, 'all calls are waiting')
  for (const permits of held) await permits.release()
  await Promise.all(calls)
  const turns = Array.from({ length: 20 }, (_, i) => i)
  for (const name of names) expect(order.get(name)).toEqual(turns)
  expect(holdfast.stats()).toEqual(IDLE)
})

test('fault 90: if the counter disappears, a semaphore waiter recreates the counter from `permits`, or rejects if that option is unset', async () => {
  await using fixture = await openFixture()
  const [withPermits, withoutPermits] = [
    fixture.holdfast().semaphore(NAME, { permits: 2 }),
    fixture.holdfast().semaphore(NAME),
  ]
  await withPermits.acquire(2)
  const waiter = markHandled(withoutPermits.acquire(1, { pollInterval: 50 }))
  await untilSubscribed(fixture, CHANNEL)
  await fixture.command('DEL', NAME)
  await expect(waiter).rejects.toMatchObject({ code: 'HOLDFAST_NOT_INITIALISED' })
  await withPermits.acquire(2)
  const second = withPermits.acquire(1, { pollInterval: 50 })
  await fixture.command('PEXPIRE', NAME, 1)
  expect((await second).permits).toBe(1)
  expect(await fixture.command('GET', NAME)).toBe('1')
})
