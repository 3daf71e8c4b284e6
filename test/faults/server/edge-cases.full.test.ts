/** Inferred faults in the Redis server (numbers starting with I in the catalogue). */
import { describe, expect, test } from 'vitest'
import { simulateEachTest } from '../../sim/each-test.ts'
import {
  IOREDIS_5,
  IOREDIS_6,
  NODE_REDIS_5,
  NODE_REDIS_6,
  open,
  VALKEY_GLIDE_2,
} from '../../stores/redis/clients/variants.ts'
import { eventually } from '../../support/eventually.ts'
import { channelOf, openFixture } from '../support/fixture.ts'
import { REAL_TIME_LEASE_MS, SHORT_LEASE_MS } from '../support/helpers.ts'

simulateEachTest()

const NAME = 'orders:42'

test('fault I13: a holder is notified that its lease is lost after SWAPDB, MOVE or RENAME of its key', async () => {
  await using fixture = await openFixture()
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: SHORT_LEASE_MS })
  const moves = [
    ['SWAPDB', 0, 1],
    ['MOVE', NAME, 2],
    ['RENAME', NAME, 'another name'],
  ] as const
  for (const move of moves) {
    const lease = await holdfast.lock(NAME).acquire()
    const lost = new Promise((resolve) => {
      lease.signal.addEventListener('abort', () => {
        resolve(lease.signal.reason)
      })
    })
    await fixture.command(...move)
    expect(await lost).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'stolen' })
    expect(await lease.release()).toBe('stolen')
  }
  // The renamed key is left alone.
  expect(await fixture.command('EXISTS', 'another name')).toBe(1)
})

describe.each([IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2])('with $name', (variant) => {
  test('fault I21: after a password change, failed renewals are reported and the lease expires', async () => {
    await using fixture = await openFixture()
    const user = ['ACL', 'SETUSER', 'app', 'on', 'allkeys', 'allchannels', 'allcommands', 'resetpass']
    await fixture.command(...user, '>first')
    const client = await open(variant, fixture.port, { username: 'app', password: 'first' })
    fixture.defer(() => client.destroy())
    const failed = fixture.record('holdfast:renew:failed')
    const settings = { lockWatchdogTimeout: REAL_TIME_LEASE_MS, commandTimeout: 200 }
    const holdfast = fixture.holdfast(settings, client.raw as object)
    const lease = await holdfast.lock(NAME).acquire()

    await fixture.command(...user, '>second')
    await fixture.command('CLIENT', 'KILL', 'USER', 'app')
    await new Promise((resolve) => {
      lease.signal.addEventListener('abort', resolve)
    })
    expect(lease.signal.reason).toMatchObject({ reason: 'expired' })
    expect(failed.length).toBeGreaterThan(0)
    await expect(holdfast.lock('another').acquire({ waitTime: 100 })).rejects.toMatchObject({
      code: 'HOLDFAST_UNAVAILABLE',
    })
  })
})

test('fault I21: a lease survives a brief authentication failure', async () => {
  await using fixture = await openFixture()
  const user = ['ACL', 'SETUSER', 'app', 'on', 'allkeys', 'allchannels', 'allcommands', 'resetpass']
  await fixture.command(...user, '>first')
  const client = await open(IOREDIS_6, fixture.port, { username: 'app', password: 'first' })
  fixture.defer(() => client.destroy())
  const failed = fixture.record('holdfast:renew:failed')
  const renewed = fixture.record('holdfast:renew:ok')
  const lease = await fixture
    .holdfast({ lockWatchdogTimeout: 4_500, commandTimeout: 100 }, client.raw as object)
    .lock(NAME)
    .acquire()
  await fixture.command(...user, '>second')
  await fixture.command('CLIENT', 'KILL', 'USER', 'app')
  await eventually(() => failed.length > 0, 'a renewal has failed')
  await fixture.command(...user, '>first')
  await eventually(() => renewed.length > 0, 'the lease is renewed again')
  expect(lease.held).toBe(true)
})

test('fault I22: a subscriber disconnected for exceeding its output buffer resubscribes', async () => {
  await using fixture = await openFixture()
  await fixture.command('CONFIG', 'SET', 'client-output-buffer-limit', 'pubsub 1k 1k 1')
  const LONG_LEASE = { lockWatchdogTimeout: 3_600_000 }
  const held = await fixture.holdfast(LONG_LEASE).lock(NAME).acquire()
  const woken = fixture.record('holdfast:wakeup')
  const subscriberId = async (): Promise<string> => {
    const list = String(await fixture.command('CLIENT', 'LIST', 'TYPE', 'pubsub'))
    return /^id=\d+/m.exec(list)?.[0] ?? ''
  }
  const got = fixture.holdfast(LONG_LEASE).lock(NAME).acquire({ pollInterval: 3_600_000 })
  await eventually(
    async () => (await subscriberId()) !== '' && woken.some(({ cause }) => cause === 'resync'),
    'the waiter subscribes',
  )
  const first = await subscriberId()
  for (let times = 0; times < 20; times++)
    await fixture.command('PUBLISH', channelOf(NAME), 'x'.repeat(100_000))
  await eventually(
    async () => !['', first].includes(await subscriberId()),
    'the waiter subscribes on a new connection',
  )
  await held.release()
  expect((await got).held).toBe(true)
})
