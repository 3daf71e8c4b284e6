/** Tests PostgreSQL-only faults: those of LISTEN/NOTIFY and of old row versions. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { WakeNotification } from '../../../../src/engine/engine.ts'
import { channelOf } from '../../../../src/stores/sql/dialects/names.ts'
import { untilQueueSleeps } from '../../../contract/events.ts'
import { treatRowsAsBusy } from '../../../faults/databases/busy-semaphore-races.ts'
import { recordEvents } from '../../../faults/databases/events.ts'
import { openFixture, POSTGRES, type DatabaseFixture } from '../../../faults/databases/fixture.ts'
import type { HeldStatement } from '../../../support/databases/tcp-proxy.ts'
import { eventually } from '../../../support/eventually.ts'
import { startProxy } from '../../../support/proxy.ts'

let fixture: DatabaseFixture
beforeAll(async () => {
  fixture = await openFixture(POSTGRES)
})
afterAll(() => fixture[Symbol.asyncDispose]())

test('S9: a release sends NOTIFY only if there is a waiter', async () => {
  const topic = { family: 'lock', name: 'S9' } as const
  const received: (string | undefined)[] = []
  const client = new pg.Client(fixture.server.url)
  client.on('error', () => undefined)
  await client.connect()
  client.on('notification', ({ payload }) => received.push(payload))
  await client.query(`LISTEN ${channelOf(topic)}`)
  const [one, other] = [fixture.holdfast(), fixture.holdfast()]
  for (let turn = 0; turn < 3; turn++) await (await one.lock('S9').acquire()).release()
  await client.query(`SELECT pg_notify('${channelOf(topic)}', 'none before')`)
  await eventually(() => received.length > 0, "the test's own notification has arrived")
  expect(received).toEqual(['none before'])
  const lease = await one.lock('S9').acquire()
  const waiting = other.lock('S9').acquire()
  const marks = () => client.query(`SELECT FROM holdfast_locks ${fixture.where('S9')} AND wait_ms > 0`)
  await eventually(async () => (await marks()).rowCount === 1, 'the waiter has subscribed to the releases')
  await lease.release()
  await (await waiting).release()
  await eventually(() => received.length > 1, 'the release has notified the waiter')
  await client.end()
})

test("a release succeeds even if PostgreSQL's notification queue is full", async () => {
  // Before PostgreSQL 17 the queue has 8 GB, so a function in front of the real one raises the error of a full queue.
  await fixture.query('CREATE SCHEMA full_queue')
  await fixture.query(`CREATE FUNCTION full_queue.pg_notify(text, text) RETURNS void LANGUAGE plpgsql
    AS 'BEGIN RAISE program_limit_exceeded; END'`)
  const settings = { options: '-c search_path=full_queue,pg_catalog' }
  const open = () => fixture.holdfast({ table: 'public.holdfast_locks' }, undefined, settings)
  const [single, several] = [open(), open()]
  const locks = [
    single.lock('full'),
    several.multiLock([several.lock('full 1'), several.lock('full 2')]),
    open().permitSemaphore('full permits', { permits: 1 }),
  ]
  treatRowsAsBusy()
  for (const lock of locks) {
    const lease = await lock.acquire()
    await fixture.query("UPDATE holdfast_locks SET wait_ms = 2 * until_ms WHERE name LIKE 'full%'")
    expect(await lease.release()).toBe('released')
  }
})

test('a subscription to a lock whose row is locked retries without blocking a connection, and succeeds after the other transaction commits', async () => {
  await fixture.holdfast().lock('marked').acquire()
  const session = await fixture.connection()
  await session.query('BEGIN')
  await session.query(`SELECT 1 FROM holdfast_locks ${fixture.where('marked')} FOR UPDATE`)
  const { cable, url } = await fixture.cable()
  const subscription = fixture
    .engine(url)
    .engine.subscribe({ family: 'lock', name: 'marked' }, () => undefined)
  await eventually(() => cable.count(/marked/) > 3, 'the waiter has retried several times')
  expect(await fixture.queryNumber(POSTGRES.waitingQuery)).toBe(0)
  await session.query('COMMIT')
  expect(await subscription.live).toBe(true)
  expect(
    await fixture.queryNumber(`SELECT wait_ms FROM holdfast_locks ${fixture.where('marked')}`),
  ).toBeGreaterThan(0)
  subscription.close()
})

test('no lock is granted if the table lacks the wait_ms column, which a release needs', async () => {
  const { create } = fixture.profile.dialect
  await fixture.query(create.replace('holdfast_locks', 'older').replace(/.*wait_ms.*\n/, ''))
  const holdfast = fixture.holdfast({ table: 'older' })
  for (const lock of [holdfast.lock('one'), holdfast.fencedLock('other')])
    await expect(lock.tryAcquire()).rejects.toThrow('column "wait_ms" does not exist')
  expect(await fixture.queryNumber('SELECT count(*) FROM older')).toBe(0)
})

test('S30: most updates of a busy lock remain heap-only (HOT) updates while an old transaction is open', async () => {
  const old = await fixture.connection()
  await old.query('BEGIN ISOLATION LEVEL REPEATABLE READ')
  await old.query('SELECT 1 FROM holdfast_locks')
  const holdfast = fixture.holdfast()
  const lock = holdfast.lock('S30')
  for (let turn = 0; turn < 300; turn++) await (await lock.acquire()).release()
  await old.query('COMMIT')
  // The server flushes its statistics when the connection closes.
  await holdfast.close()
  const counts = "SELECT n_tup_upd, n_tup_hot_upd FROM pg_stat_user_tables WHERE relname = 'holdfast_locks'"
  await eventually(
    async () => (await fixture.queryNumber(counts)) >= 500,
    'the statistics include the updates',
  )
  const [[updates, hotUpdates] = []] = await fixture.query(counts)
  expect(Number(hotUpdates)).toBeGreaterThan(Number(updates) / 2)
})

/** Calls `interrupt` just before a waiter's test notification is sent, and `repair` once that test has failed. */
async function expectNotificationsAfterFailedTest(
  subscriber: object,
  interrupt: () => void,
  repair: () => unknown,
): Promise<void> {
  const { cable, url } = await fixture.cable()
  const { engine } = fixture.engine(url, { subscriber })
  const name = crypto.randomUUID()
  const lease = await fixture.holdfast().lock(name).acquire()
  const probe = cable.holdRequest(/pg_notify/)
  const notifications: WakeNotification[] = []
  const subscription = engine.subscribe({ family: 'lock', name }, (kind) => notifications.push(kind))
  await probe.reached
  interrupt()
  probe.release()
  expect(await subscription.live).toBe(false)
  await repair()
  await eventually(() => notifications.includes('resync'), 'the subscription is live')
  await lease.release()
  await eventually(() => notifications.includes('one'), 'the release notification has arrived')
  subscription.close()
}

test('a waiter gets its notifications if the test notification arrives late', async () => {
  const link = await startProxy({ port: fixture.server.port, opaque: true })
  fixture.defer(() => link.close())
  const { pool } = fixture.openPool(fixture.server.url.replace(`:${fixture.server.port}/`, `:${link.port}/`))
  await expectNotificationsAfterFailedTest(
    pool,
    () => link.holdReplies(),
    () => link.pass(),
  )
})

test('a waiter gets its notifications when a connection that died during its test is replaced', async () => {
  const { cable, url } = await fixture.cable()
  const { pool } = fixture.openPool(url, { maxLifetimeSeconds: 3 })
  let replacement: HeldStatement | undefined
  const interrupt = () => {
    cable.mute()
    replacement = cable.holdRequest(/LISTEN/)
  }
  await expectNotificationsAfterFailedTest(pool, interrupt, () => replacement?.release())
})

test('S7: notifications wake a waiter again after a server restart', async () => {
  const lease = await fixture.holdfast().lock('S7').acquire()
  const wakeups = recordEvents('holdfast:wakeup')
  const causes = () => wakeups.map(({ cause }) => cause)
  const { holdfast, engine } = fixture.engine()
  let resyncs = 0
  const subscribe = engine.subscribe.bind(engine)
  vi.spyOn(engine, 'subscribe').mockImplementation((topic, listener) =>
    subscribe(topic, (notification) => {
      if (notification === 'resync') resyncs += 1
      listener(notification)
    }),
  )
  const { settledResults: replies } = vi.spyOn(engine, 'execute').mock
  const lock = holdfast.lock('S7')
  const waiting = lock.acquire()
  await untilQueueSleeps({ until: eventually }, 'S7')
  await fixture.server.restart()
  await fixture.reconnect()
  await eventually(() => resyncs === 2, 'the waiter has resubscribed to its own channel and to the releases')
  // The attempts that follow would otherwise find the lock free.
  await eventually(() => replies.every(({ type }) => type !== 'incomplete'), 'the attempts have ended')
  await lease.release()
  await (await waiting).release()
  expect(causes().at(-1)).toBe('message')
})

test('S7: a subscription started while the server is down receives releases once the server is back', async () => {
  const notifications: WakeNotification[] = []
  await fixture.server.kill()
  const subscription = fixture
    .engine(fixture.server.url)
    .engine.subscribe({ family: 'lock', name: 'away' }, (notification) => notifications.push(notification))
  await eventually(() => notifications.includes('down'), 'the subscription has failed')
  expect(await subscription.live).toBe(false)
  await fixture.server.start()
  await fixture.reconnect()
  await eventually(() => notifications.includes('resync'), 'the subscription is live')
  const lease = await fixture.holdfast().lock('away').acquire()
  expect(await lease.release()).toBe('released')
  await eventually(() => notifications.includes('one'), 'the release notification has arrived')
  subscription.close()
})

test('S8: LISTEN is retried with backoff while the server is in recovery', async () => {
  const { cable, url } = await fixture.cable()
  writeFileSync(join(fixture.server.dir, 'data', 'standby.signal'), '')
  await fixture.server.restart()
  await fixture.reconnect()
  const notifications: WakeNotification[] = []
  const subscription = fixture
    .engine(url)
    .engine.subscribe({ family: 'lock', name: 'S8' }, (notification) => notifications.push(notification))
  await eventually(() => cable.count(/LISTEN/) > 2, 'LISTEN has been retried')
  const [tries, from] = [cable.count(/LISTEN/), performance.now()]
  await eventually(() => performance.now() > from + 2_000, 'some time has passed')
  expect(cable.count(/LISTEN/) - tries).toBeLessThan(10)
  await fixture.query('SELECT pg_promote()')
  await eventually(() => notifications.includes('resync'), 'the subscription is live after the promotion')
  subscription.close()
})
