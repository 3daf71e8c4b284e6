/** The count-down latch: waking every waiter, even if the message is missed. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import * as scripts from '../../src/stores/redis/scripts.ts'
import { simulateEachTest } from '../sim/each-test.ts'
import { eventually } from '../support/eventually.ts'
import { openFixture, trackSettled } from './support/fixture.ts'
import { eventsFor, IDLE, untilSubscribed, promptly } from './support/helpers.ts'

simulateEachTest()

const NAME = 'arrivals'
const CHANNEL = `redisson_countdownlatch__channel__{${NAME}}`

test('fault 91: a latch that reaches zero wakes every waiter of every instance', async () => {
  await using fixture = await openFixture()
  const holdfasts = [fixture.holdfast(), fixture.holdfast({}, await fixture.nodeRedis())]
  const wakeups = fixture.record('holdfast:wakeup')
  await holdfasts[0]?.countDownLatch(NAME).trySetCount(2)
  const waits = holdfasts.flatMap((holdfast) =>
    Array.from({ length: 5 }, () => holdfast.countDownLatch(NAME).wait({ pollInterval: 600_000 })),
  )
  const states = waits.map(trackSettled)
  await eventually(
    () => eventsFor(wakeups, NAME).filter(({ cause }) => cause === 'resync').length >= 2,
    'both instances check the latch after subscribing',
  )
  await fixture.holdfast().countDownLatch(NAME).countDown()
  expect(states.some(({ settled }) => settled)).toBe(false)
  await fixture.holdfast().countDownLatch(NAME).countDown()
  await promptly(Promise.all(waits))
  // No waiter or local queue remains.
  for (const holdfast of holdfasts) expect(holdfast.stats()).toEqual(IDLE)
})

test('fault 92: wait() resolves if the latch reaches zero before the subscription is confirmed', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  const latch = holdfast.countDownLatch(NAME)
  await latch.trySetCount(1)
  const subscribing = proxy.holdRequests(/^s?subscribe/i)
  const wait = latch.wait({ pollInterval: 600_000 })
  await subscribing.caught()
  await fixture.holdfast().countDownLatch(NAME).countDown()
  subscribing.release()
  await wait
  expect(holdfast.stats()).toEqual(IDLE)
})

test('fault 92: wait() resolves if the latch reaches zero while the subscriber is disconnected', async () => {
  await using fixture = await openFixture()
  const latch = fixture.holdfast().countDownLatch(NAME)
  await latch.trySetCount(1)
  const waits = Promise.all([latch.wait(), latch.wait()])
  await untilSubscribed(fixture, CHANNEL)
  await fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
  await fixture.holdfast().countDownLatch(NAME).countDown()
  await waits
})

test.for([
  { event: 'the server loses its data', command: ['FLUSHALL'], acl: '+@all', outcome: 'LatchExpiredError' },
  { event: 'the server loses its data', command: ['FLUSHALL'], acl: '-info', outcome: 'open' },
  { event: 'Redisson finishes it unheard', command: ['DEL', NAME], acl: '+@all', outcome: 'open' },
  { event: 'Redisson finishes it unheard', command: ['DEL', NAME], acl: '-hset', outcome: 'open' },
  { event: 'Redisson finishes it unheard', command: ['DEL', NAME], acl: '-@write', outcome: 'open' },
])('a wait for a latch ends with $outcome if $event (ACL $acl)', async ({ command, acl, outcome }) => {
  await using fixture = await openFixture()
  await fixture.command('ACL', 'LOG', 'RESET')
  // Redisson stores only the count.
  await fixture.command('SET', NAME, '3')
  await fixture.command('ACL', 'SETUSER', 'waiter', 'on', '>secret', '~*', '&*', '+@all', acl)
  const holdfast = fixture.holdfast({}, fixture.ioredis({ username: 'waiter', password: 'secret' }))
  const wait = holdfast
    .countDownLatch(NAME)
    .wait()
    .then(
      () => 'open',
      (error: unknown) => (error instanceof Error ? error.name : error),
    )
  await untilSubscribed(fixture, CHANNEL)
  if (acl === '-@write') expect(await fixture.command('ACL', 'LOG')).toEqual([])
  await fixture.command(...command)
  expect(await wait).toBe(outcome)
})

test('fault 92: 3,000 short-lived latches release all their waiters and leave no state', async () => {
  await using fixture = await openFixture()
  const [ours, theirs] = [fixture.holdfast(), fixture.holdfast()]
  const round = async (i: number): Promise<void> => {
    const name = `round:${i % 50}:${i}`
    const latch = ours.countDownLatch(name)
    await latch.trySetCount(2)
    const waits = [latch.wait(), theirs.countDownLatch(name).wait()]
    await Promise.all([theirs.countDownLatch(name).countDown(), latch.countDown()])
    await Promise.all(waits)
  }
  for (let i = 0; i < 3_000; i += 50) await Promise.all(Array.from({ length: 50 }, (_, j) => round(i + j)))
  for (const holdfast of [ours, theirs]) expect(holdfast.stats()).toEqual(IDLE)
})

test('fault I19: waiters on a latch resume when the latch is deleted, and a negative count is treated like zero', async () => {
  await using fixture = await openFixture()
  const latch = fixture.holdfast().countDownLatch(NAME)
  await latch.trySetCount(5)
  const wait = latch.wait({ pollInterval: 600_000 })
  await untilSubscribed(fixture, CHANNEL)
  // Let the attempt that follows the subscription fail.
  await sleep(100)
  await fixture.holdfast().countDownLatch(NAME).delete()
  await promptly(wait)
  await fixture.command('SET', NAME, '-3')
  await latch.wait()
  expect(await latch.countDown()).toBe(0)
  expect(await fixture.command('EXISTS', NAME)).toBe(0)
})

test('fault I19: wait() ignores a delayed zero count that was read before the latch was set again', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({}, fixture.ioredis({ port: proxy.port }))
  const latch = holdfast.countDownLatch(NAME)
  await fixture.command('SCRIPT', 'LOAD', scripts.latchInspect.script.source)
  const answer = proxy.holdReplies(({ request }) => request?.argv[1] === scripts.latchInspect.script.sha)
  const early = latch.wait()
  await answer.caught()
  await fixture.holdfast().countDownLatch(NAME).trySetCount(1)
  const late = trackSettled(latch.wait())
  answer.release()
  await early
  await untilSubscribed(fixture, CHANNEL)
  expect(late.settled).toBe(false)
  await fixture.holdfast().countDownLatch(NAME).countDown()
  await eventually(() => late.settled, 'the later wait() resolves')
})
