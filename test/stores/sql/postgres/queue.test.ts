/** The row of a lock's queue, on real connections. */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import postgres from 'postgres'
import { beforeAll, describe, expect, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.js'
import type { Holdfast } from '../../../../src/index.js'
import { EMPTY_ROW_RETENTION_MS } from '../../../../src/stores/sql/dialects/dialect.js'
import { queueIdOf, rowIdOf } from '../../../../src/stores/sql/dialects/names.js'
import { Sweeper } from '../../../../src/stores/sql/sweeper.js'
import { systemClock } from '../../../../src/util/clock.js'
import { engineOf } from '../../../contract/latency-environment.js'
import { startForSuite } from '../../../contract/servers.js'
import { AdminClient } from '../../../contract/sql-environment.js'
import { openFixture, POSTGRES } from '../../../faults/databases/fixture.js'
import { updateQueue } from '../../../faults/databases/queue-races.js'
import { expectServedInOrder, queueInRow, queueUp, SLOW_CLOCK } from '../../../support/fleet.js'

const fixture = startForSuite(() => openFixture(POSTGRES, { fast: true, trust: true }))
const readQueue = (name: string) => queueInRow(fixture(), name)
const idOf = (name: string) => POSTGRES.bytes(queueIdOf(rowIdOf(name)))

const POOLS = {
  pg: (isolation: string) => {
    const options = `-c default_transaction_isolation=${isolation.replace(' ', '\\ ')}`
    return fixture().openPool(undefined, { options }).pool
  },
  'postgres.js': (isolation: string) => {
    const connection = { default_transaction_isolation: isolation as 'serializable' }
    const pool = postgres(fixture().server.url, { connection })
    fixture().defer(() => pool.end())
    return pool
  },
}

describe.each([
  ['pg', 'read committed', 'lock'],
  ['pg', 'serializable', 'fencedLock'],
  ['postgres.js', 'serializable', 'mutex'],
] as const)('with %s and the isolation level %s', (client, isolation, type) => {
  const name = `${client} ${isolation}`
  let fleet: readonly Holdfast[]
  beforeAll(() => {
    fleet = [0, 1, 2, 3].map(() => fixture().holdfastOn(POOLS[client](isolation), { clock: SLOW_CLOCK }))
  })

  test(`a ${type} serves its waiters in order`, () =>
    expectServedInOrder(
      fleet.map((holdfast) => holdfast[type](name)),
      () => readQueue(name),
    ))

  test('concurrent joins and leaves neither lose an entry nor bring one back', async () => {
    const digits = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
    await Promise.all(
      fleet.map(async (holdfast, i) => {
        for (const digit of digits) {
          await updateQueue(holdfast, name, ['join', `${digit}${i}`])
          await updateQueue(holdfast, name, ['join', `${digit}${i + 4}`])
          await updateQueue(holdfast, name, ['leave', `${digit}${i + 4}`])
        }
      }),
    )
    expect(await readQueue(name)).toEqual(digits.flatMap((digit) => [0, 1, 2, 3].map((i) => `${digit}${i}`)))
  })
})

describe('a damaged queue', () => {
  const FAR_MS = '9000000000000000000'
  const DOCS = {
    'the text of a lock': '{"l":[["somebody",1]]}',
    'no expiry': '4 soon x:1',
    'no entries': `4 ${FAR_MS} `,
    'broken entries': `4 ${FAR_MS} ::b a::b :a:b x y: Z:1 a:-1`,
    'a name that is too long for a channel': `4 ${FAR_MS} 1:1 ${'€'.repeat(70)}:1`,
    'huge numbers': `4 ${'9'.repeat(400)} 1:${'9'.repeat(400)}`,
  }
  const instance = startForSuite(() => Promise.resolve(fixture().holdfast()))

  test.each(Object.entries(DOCS))('with %s fails no statement, and a join repairs it', async (name, doc) => {
    const holdfast = instance()
    const damage = () =>
      fixture().query(`INSERT INTO holdfast_locks VALUES (${idOf(name)}, '', 1, 0, ${FAR_MS}, 0, '${doc}')
        ON CONFLICT (id) DO UPDATE SET doc = excluded.doc, gone_ms = excluded.gone_ms`)
    for (const action of ['leave', 'skip'] as const) {
      await damage()
      expect(await updateQueue(holdfast, name, [action, '1'])).toEqual({ outcome: 'left' })
    }

    await damage()
    const acquire = { op: 'mutex.acquire', name, owner: 'me', leaseMs: 60_000, waiter: '1' } as const
    expect(await engineOf(holdfast).execute(acquire, newDelivery())).toEqual({ outcome: 'granted' })
    expect(await updateQueue(holdfast, name, ['join', '1'])).toEqual({
      outcome: 'joined',
      ahead: 0,
      first: '1',
    })
    expect(await fixture().query(`SELECT doc FROM holdfast_locks WHERE id = ${idOf(name)}`)).toEqual([
      [expect.stringMatching(/^4 \d{13} 1:\d+$/)],
    ])
  })

  test('whose first waiter does not exist and never expires is skipped', async () => {
    const doc = `4 ${FAR_MS} dead:0`
    await fixture().query(
      `INSERT INTO holdfast_locks VALUES (${idOf('dead')}, '', 1, 0, ${FAR_MS}, 0, '${doc}')`,
    )
    await instance()
      .lock('dead')
      .using({ waitTime: 600_000 }, () => undefined)
    await expect.poll(() => readQueue('dead')).toEqual([])
  })
})

test('a process that waits without a limit behind another waiter stays alive', async () => {
  await updateQueue(fixture().holdfast(), 'alive', ['join', '1'])
  const program = fileURLToPath(new URL('waiter.program.ts', import.meta.url))
  const args = ['--import', 'tsx', program, fixture().server.url, 'alive']
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('granted\n')
}, 60_000)

test('locks() lists a lock with a queue once, and the doctor finds nothing new', async () => {
  const [one, other] = [fixture().holdfast({ clock: SLOW_CLOCK }), fixture().holdfast({ clock: SLOW_CLOCK })]
  const findings = async () => (await one.doctor()).findings.map(({ code }) => code)
  const before = await findings()
  const { serve } = await queueUp([one.lock('listed'), other.lock('listed')], () => readQueue('listed'))
  const listed = []
  for await (const { name, type } of one.locks({ pattern: '*listed*' })) listed.push([name, type])
  expect(listed).toEqual([['listed', 'lock']])
  expect(await findings()).toEqual(before)
  await serve()
})

test('the sweeper deletes the row of an expired queue, and keeps a live one', async () => {
  const holdfast = fixture().holdfast()
  for (const name of ['stale', 'live']) await updateQueue(holdfast, name, ['join', '1'])
  await fixture().query(
    `UPDATE holdfast_locks SET gone_ms = gone_ms - ${2 * EMPTY_ROW_RETENTION_MS} WHERE id = ${idOf('stale')}`,
  )
  await using admin = await AdminClient.open({ openPool: () => POSTGRES.openPool(fixture().server.url) })
  await new Sweeper(systemClock, admin.table).sweep()
  expect([await readQueue('stale'), await readQueue('live')]).toEqual([undefined, ['1']])
})
