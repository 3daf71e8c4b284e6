import { expect, test } from 'vitest'
import type { Topic, WakeNotification } from '../../../../src/engine/engine.ts'
import { FREE, type KeyState } from '../../../../src/engine/model/state.ts'
import { ALL_PERMITS } from '../../../../src/engine/operations/reservation.ts'
import { ManualClock } from '../../../../src/index.ts'
import type { Row, RowId } from '../../../../src/stores/sql/dialects/dialect.ts'
import { newVersion, reservationIdOf, rowIdOf } from '../../../../src/stores/sql/dialects/names.ts'
import { PollingListeners } from '../../../../src/stores/sql/notifications/polling-listeners.ts'
import { encode } from '../../../../src/stores/sql/rows/codec.ts'

const HELD: KeyState = { ...FREE, value: { kind: 'lock', counts: new Map([['holder', 1]]) } }

/** MySQL cannot run on simulated time, so a map stands in for the table. */
function setUp() {
  const clock = new ManualClock()
  const rows = new Map<RowId, Row>()
  const server = { isDown: false, reads: [] as (readonly RowId[])[] }
  const readRows = (ids: readonly RowId[]) => {
    server.reads.push(ids)
    if (server.isDown) return Promise.reject(new Error('down'))
    return Promise.resolve({
      nowMs: clock.now(),
      rows: new Map([...rows].filter(([id]) => ids.includes(id))),
    })
  }
  const listeners = new PollingListeners({ clock, table: { readRows }, onNotification: () => undefined })
  const write = (id: RowId, state: KeyState) => rows.set(id, { ...encode(state), version: newVersion() })
  const subscribe = (topic: Omit<Topic, 'family'>) => {
    const received: WakeNotification[] = []
    const subscription = listeners.add({ family: 'lock', ...topic }, (each) => received.push(each))
    void subscription.live.then((isLive) => isLive && received.push('resync'))
    return { subscription, take: () => received.splice(0), close: () => subscription.close() }
  }
  const poll = async (count = 1) => {
    for (let i = 0; i < count; i++) await clock.advance(50)
  }
  return { clock, server, write, subscribe, poll }
}

test('a subscription says that it reads the store, so that a mutex needs no polls of its own', () => {
  expect(setUp().subscribe({ name: 'a' }).subscription.readsStore).toBe(true)
})

test.each([1, 100, 250])(
  'waiting for %i locks takes 20 reads a second, and none afterwards',
  async (count) => {
    const { server, subscribe, poll } = setUp()
    const waiters = Array.from({ length: count }, (_, i) => subscribe({ name: `lock ${i}` }))
    await poll(20)
    expect(server.reads.map((ids) => ids.length / 2)).toEqual(Array(20).fill(Math.min(count, 100)))
    expect(waiters.map(({ take }) => take())).toEqual(waiters.map(() => ['resync']))
    for (const { close } of waiters) close()
    await poll(20)
    expect(server.reads).toHaveLength(20)
  },
)

test('the next poll wakes a waiter after a release, even if the lock was also free at the last poll', async () => {
  const { write, subscribe, poll } = setUp()
  write(rowIdOf('a'), HELD)
  const [waiter, other] = [subscribe({ name: 'a' }), subscribe({ name: 'b' })]
  await poll(200)
  for (let turn = 0; turn < 2; turn++) {
    write(rowIdOf('a'), FREE)
    await poll()
  }
  expect([waiter.take(), other.take()]).toEqual([['resync', 'all', 'all'], ['resync']])
})

test.each<KeyState['value']>([HELD.value, { kind: 'mutex', owner: 'holder' }])(
  'the renewal of a $kind wakes no waiter, but its expiry does',
  async (value) => {
    const { clock, write, subscribe, poll } = setUp()
    const waiter = subscribe({ name: 'a' })
    for (let turn = 0; turn < 3; turn++) {
      write(rowIdOf('a'), { ...FREE, value, expiresAtMs: clock.now() + 75 })
      await poll()
    }
    expect(waiter.take()).toEqual(['resync'])
    await poll()
    expect(waiter.take()).toEqual(['all'])
  },
)

test('a change wakes only one waiter while a writer has reserved or holds the lock', async () => {
  const { write, subscribe, poll } = setUp()
  const waiter = subscribe({ name: 'a' })
  await poll()
  const reservation = { id: 'writer', waitedMs: 50, permits: ALL_PERMITS, endMs: 1e13 }
  for (const [mode, reserved] of [
    ['read', { ...FREE, reservation }],
    ['write', FREE],
    ['read', FREE],
  ] as const) {
    write(rowIdOf('a'), { ...FREE, value: { kind: 'read-write', mode, counts: new Map([['holder', 1]]) } })
    write(reservationIdOf(rowIdOf('a')), reserved)
    await poll()
  }
  expect(waiter.take()).toEqual(['resync', 'one', 'one', 'all'])
})

test('the end of a reservation wakes a waiter, but its refresh does not', async () => {
  const { clock, write, subscribe, poll } = setUp()
  const reserve = (waitedMs: number) =>
    write(reservationIdOf(rowIdOf('a')), {
      ...FREE,
      reservation: { id: 'far', waitedMs, permits: 1, endMs: clock.now() + 200 },
    })
  reserve(1_000)
  const waiter = subscribe({ name: 'a' })
  await poll()
  reserve(1_050)
  await poll(3)
  expect(waiter.take()).toEqual(['resync'])
  await poll()
  expect(waiter.take()).toEqual(['all'])
})

test('of the waiters of a fair lock, only the first is woken, and only when the lock is free', async () => {
  const { write, subscribe, poll } = setUp()
  const fair = { owners: ['first', 'second'], deadlines: new Map<string, number>() }
  const waiters = fair.owners.map((owner) => subscribe({ name: 'a', owner }))
  for (const state of [HELD, HELD, FREE]) {
    write(rowIdOf('a'), { ...state, fair })
    await poll()
  }
  expect(waiters.map(({ take }) => take())).toEqual([['resync', 'all'], ['resync']])
})

test('waiters are told once that polls fail, and try again when they work', async () => {
  const { server, subscribe, poll } = setUp()
  const waiter = subscribe({ name: 'a' })
  for (const isDown of [false, true, true, false]) {
    server.isDown = isDown
    await poll()
  }
  expect(waiter.take()).toEqual(['resync', 'down', 'resync'])
})
