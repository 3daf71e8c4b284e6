/** Watches during connection failures, server restarts and configuration changes. */
import { Redis } from 'ioredis'
import { describe, expect, test } from 'vitest'
import type { RedisFixture } from '../../../faults/support/fixture.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { eventually } from '../../../support/eventually.ts'
import { startWatch, HOUR_MS, untilMode, readyWatch, openWatchServer } from './fixture.ts'

simulateEachTest()

const CLIENTS = [
  ['ioredis', async (fixture: RedisFixture, port: number) => fixture.ioredis({ port })],
  ['node-redis', (fixture: RedisFixture, port: number) => fixture.nodeRedis(port)],
] as const

describe.each(CLIENTS)('a watch over %s', (_name, client) => {
  test('reports writes made while the subscriber was disconnected once the subscriber reconnects', async () => {
    await using fixture = await openWatchServer('KEA')
    const holdfast = fixture.holdfast({}, await client(fixture, fixture.port))
    const byName = await readyWatch(fixture, holdfast, { keys: ['a', 'b'], interval: HOUR_MS })
    const byPattern = await readyWatch(fixture, holdfast, { keys: { pattern: '[ab]' }, interval: HOUR_MS })
    expect([byName.watch.mode, byPattern.watch.mode]).toEqual(['notifications', 'notifications'])
    for (let i = 0; i < 3; i++) {
      // Pipeline both commands, so that the key is written while there is no subscriber.
      await Promise.all([
        fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub'),
        fixture.command('SET', 'a', `value ${i}`),
      ])
      const expected = ['create a', 'change a', 'change a'].slice(0, i + 1)
      await Promise.all([byName.until(...expected), byPattern.until(...expected)])
      await untilMode(byName, 'notifications')
      await untilMode(byPattern, 'notifications')
    }
    await fixture.command('SET', 'b', 'x')
    await byName.until('create a', 'change a', 'change a', 'create b')
    expect(byName.errors).toEqual([])
  })

  test('polls while it cannot subscribe, and returns to notifications when it can', async () => {
    await using fixture = await openWatchServer('KEA')
    const proxy = await fixture.proxy()
    const holdfast = fixture.holdfast({}, await client(fixture, proxy.port))
    const recorded = await readyWatch(fixture, holdfast, { keys: 'a', interval: 30 })
    const gate = proxy.holdRequests('SUBSCRIBE')
    await fixture.command('CLIENT', 'KILL', 'TYPE', 'pubsub')
    await gate.caught()
    await untilMode(recorded, 'polling')
    await fixture.command('SET', 'a', '1')
    await recorded.until('create a')
    gate.release()
    await untilMode(recorded, 'notifications')
  })

  test('reports keys lost in a server restart as deleted, and one error per outage', async () => {
    await using fixture = await openWatchServer('KEA')
    const holdfast = fixture.holdfast({ commandTimeout: 300 }, await client(fixture, fixture.port))
    await fixture.command('SET', 'a', '1')
    await fixture.command('SET', 'b', '1')
    const recorded = await readyWatch(fixture, holdfast, { keys: ['a', 'b'], interval: 50 })
    for (let outage = 1; outage <= 2; outage++) {
      await fixture.server.kill()
      await eventually(() => recorded.errors.length === outage, 'the outage is reported')
      await fixture.server.start()
      await fixture.reconnect()
      if (outage === 1) await recorded.until('delete a', 'delete b')
      await untilMode(recorded, 'notifications')
      // Several failed polls still count as one error.
      expect(recorded.errors).toHaveLength(outage)
      expect(recorded.errors[0]).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    }
    await fixture.command('SET', 'b', '2')
    await recorded.until('delete a', 'delete b', 'create b')
  })

  test('waits for a server that is unreachable at the start', async () => {
    await using fixture = await openWatchServer('KEA')
    const proxy = await fixture.proxy()
    const used = await client(fixture, proxy.port)
    proxy.refuse()
    proxy.cutAll()
    const holdfast = fixture.holdfast({ commandTimeout: 200 }, used)
    const recorded = startWatch(holdfast, { keys: 'a', interval: 50 })
    await eventually(() => recorded.errors.length === 1, 'the outage is reported')
    expect(recorded.watch.mode).toBe('starting')
    await proxy.accept()
    await recorded.watch.ready
    await fixture.command('SET', 'a', '1')
    await recorded.until('create a')
  })

  test('switches between polling and notifications when notify-keyspace-events changes', async () => {
    await using fixture = await openWatchServer('KEA')
    const holdfast = fixture.holdfast({}, await client(fixture, fixture.port))
    const recorded = await readyWatch(fixture, holdfast, { keys: 'a', interval: 20 })
    await fixture.command('CONFIG', 'SET', 'notify-keyspace-events', 'Kx')
    await untilMode(recorded, 'polling')
    await fixture.command('SET', 'a', '1')
    await recorded.until('create a')
    await fixture.command('CONFIG', 'SET', 'notify-keyspace-events', 'AKE')
    await untilMode(recorded, 'notifications')
    await fixture.command('SET', 'a', '2')
    await recorded.until('create a', 'change a')
  })

  test('detects FLUSHALL through its periodic poll, although FLUSHALL sends no keyspace notification', async () => {
    await using fixture = await openWatchServer('KEA')
    const holdfast = fixture.holdfast({}, await client(fixture, fixture.port))
    await fixture.command('SET', 'a', '1')
    const recorded = await readyWatch(fixture, holdfast, { keys: 'a', interval: 30 })
    const diagnoses = fixture.record('holdfast:diagnosis')
    await fixture.command('FLUSHALL')
    await recorded.until('delete a')
    expect(diagnoses.map(({ kind }) => kind)).toEqual(['watch-missed'])
    await untilMode(recorded, 'notifications')
  })

  test('ends with HOLDFAST_UNAVAILABLE when its client is closed', async () => {
    await using fixture = await openWatchServer('KEA')
    const used = await client(fixture, fixture.port)
    const recorded = await readyWatch(fixture, fixture.holdfast({}, used), { keys: 'a', interval: 20 })
    const waiting = recorded.watch[Symbol.asyncIterator]().next()
    const turnedAway = expect(waiting).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    if (used instanceof Redis) used.disconnect()
    else used.destroy()
    await turnedAway
    expect(recorded.watch.mode).toBe('ended')
    expect(recorded.errors).toHaveLength(1)
  })
})
