/**
 * A red lock over three servers, held by Redisson. Redisson uses one client per server, so the owner ID
 * differs on each.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { openServers } from '../../faults/support/servers.ts'
import { trackSettled } from '../../faults/support/fixture.ts'
import { eventually } from '../../support/eventually.ts'

const NAME = 'n'
const CHANNEL = 'redisson_lock__channel:{n}'
const OWNERS = [
  '1c6e9b0a-0d7c-4f55-8a56-0f6c1f1f2f3f:57',
  '2d7f0c1b-1e8d-4a66-9b67-1a7d2a2a3a4a:57',
  '3e8a1d2c-2f9e-4b77-8c78-2b8e3b3b4b5b:57',
]

test('a red lock waiter subscribes on every server and wakes when Redisson releases', async () => {
  await using servers = await openServers(3)
  for (const [index, owner] of OWNERS.entries()) {
    await servers.at(index).command('HSET', NAME, owner, 1)
    await servers.at(index).command('PEXPIRE', NAME, 600_000)
  }
  const wakeups = servers.at(0).record('holdfast:wakeup')
  const red = await servers.redLock(NAME)
  const acquiring = red.acquire({ pollInterval: 600_000 })
  const waiting = trackSettled(acquiring)
  await eventually(async () => {
    const replies = await Promise.all(
      servers.fixtures.map((fixture) => fixture.command('PUBSUB', 'NUMSUB', CHANNEL)),
    )
    return replies.every((reply) => Array.isArray(reply) && reply[1] === 1)
  }, 'the waiter has subscribed on every server')
  await sleep(100)
  expect(waiting.settled).toBe(false)
  wakeups.length = 0
  for (const index of [0, 1, 2]) {
    await servers.at(index).command('DEL', NAME)
    await servers.at(index).command('PUBLISH', CHANNEL, 0)
  }
  expect((await acquiring).held).toBe(true)
  expect(wakeups.map(({ cause }) => cause)).toContain('message')
})

test('a red lock waiter stops retrying rapidly when three different owners each hold one of the three servers', async () => {
  await using servers = await openServers(3)
  const red = await servers.redLock(NAME)
  for (const [index, owner] of OWNERS.entries()) await servers.at(index).command('HSET', NAME, owner, 1)
  const acquiring = red.acquire()
  const waiting = trackSettled(acquiring)
  await eventually(async () => {
    const before = await servers.at(0).scriptCount()
    await sleep(1_500)
    return (await servers.at(0).scriptCount()) === before
  }, 'the waiter has stopped retrying')
  expect(waiting.settled).toBe(false)
  await servers.at(1).command('DEL', NAME)
  await servers.at(2).command('DEL', NAME)
  expect((await acquiring).held).toBe(true)
})
