/** Which requests share the write to a contended row, and when it is locked at once, on simulated time. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { abandon, newDelivery, type Engine } from '../../../../src/engine/engine.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import type { Holdfast } from '../../../../src/index.ts'
import { openFixtureForEachTest } from '../../../faults/databases/each-test.ts'
import { POSTGRES, type DatabaseFixture } from '../../../faults/databases/fixture.ts'
import { currentProcess } from '../../../sim/core/process.ts'

let fixture: DatabaseFixture
let engine: Engine
let name: string
/** The first word of each statement. */
let statements: string[] = []
openFixtureForEachTest(POSTGRES, (opened) => {
  fixture = opened
  engine = opened.engine().engine
  name = crypto.randomUUID()
  if (opened.simulated !== undefined)
    opened.simulated.onCommand = (_, [sql = '']) => {
      // The sweeper starts at a random time.
      if (!sql.includes('ORDER BY id LIMIT')) statements.push(...sql.split(/\W/, 1))
    }
})

const send = (operation: Operation) => engine.execute(operation, newDelivery())
const read = (owner: string, leaseMs = 60_000): Operation => ({
  op: 'read.acquire',
  name,
  owner,
  writer: '',
  count: 1,
  leaseMs,
})
const readers = (length: number) => Array.from({ length }, (_, i) => read(`reader ${i}`))
const lock = (owner: string): Operation => ({ op: 'lock.acquire', name, owner, count: 1, leaseMs: 60_000 })
const release = (keepMs: number): Operation => ({
  op: 'read.release',
  name,
  owner: 'first',
  keepMs,
  tombstoneMs: 0,
})
const changeRow = () => `UPDATE holdfast_locks SET version = version + 1 ${fixture.where(name)}`

/** Makes the `late` calls while a transaction waits for the row. Returns the statements that follow the wait. */
async function whileWaiting(late: () => Promise<unknown>[], acquire = read): Promise<readonly string[]> {
  await send(acquire('first'))
  await fixture.query('BEGIN')
  await fixture.query(changeRow())
  const waiting = send(acquire('first'))
  await sleep(500)
  expect(await fixture.waitingCount()).toBe(1)
  const calls = late()
  statements = []
  await fixture.query('COMMIT')
  await Promise.all([waiting, ...calls])
  return statements.slice(1)
}

async function statementsOf(operation: Operation): Promise<readonly string[]> {
  statements = []
  await send(operation)
  return statements
}

test('a transaction serves the backlog, and the row is then locked at once for a while', async () => {
  expect(await whileWaiting(() => [...readers(2), release(0)].map(send))).toEqual(['UPDATE', 'COMMIT'])
  await sleep(750)
  expect(await statementsOf(read('c'))).toEqual(['SELECT', 'BEGIN', 'SELECT', 'UPDATE', 'COMMIT'])
  await sleep(250)
  expect(await statementsOf(read('d'))).toEqual(['SELECT', 'UPDATE'])
})

/** Gives `engine` a proxy, and calls `onWrite` while the first statement that matches `pattern` is on its way. */
async function duringWrite(pattern: RegExp, onWrite: () => unknown): Promise<Holdfast> {
  const { cable, url } = await fixture.cable()
  const opened = fixture.engine(url)
  engine = opened.engine
  const write = cable.holdRequest(pattern)
  void write.reached.then(onWrite).then(() => write.release())
  return opened.holdfast
}

test('a transaction commits although one of its callers gives up during the update', async () => {
  const delivery = newDelivery()
  await duringWrite(/quitter/, () => abandon(delivery))
  expect(await whileWaiting(() => [engine.execute(read('quitter'), delivery)])).toEqual(['UPDATE', 'COMMIT'])
})

test('a transaction leaves out a caller that gives up before the update', async () => {
  const delivery = newDelivery()
  const sent = await whileWaiting(() => {
    const call = engine.execute(read('quitter'), delivery)
    abandon(delivery)
    return [expect(call).rejects.toMatchObject({ outcome: 'not-applied' })]
  })
  expect(sent).toEqual(['UPDATE', 'COMMIT'])
  expect(delivery.sends).toBe(0)
  expect((await fixture.row(name))?.doc).not.toContain('quitter')
})

test('a transaction is rolled back if all its writers give up, and the next one may still wait for the row', async () => {
  const delivery = newDelivery()
  await duringWrite(/quitter/, () => abandon(delivery))
  await whileWaiting(() => readers(3).map(send))
  await expect(engine.execute(read('quitter'), delivery)).rejects.toMatchObject({ outcome: 'not-applied' })
  expect(statements.slice(-2)).toEqual(['UPDATE', 'ROLLBACK'])
  expect(delivery.sends).toBe(0)
  expect(await statementsOf(read('c'))).toEqual(['SELECT', 'BEGIN', 'SELECT', 'UPDATE', 'COMMIT'])
})

test.each([0, 10_000])(
  'close() with a drain of %i ms returns the permit that was committed for an aborted call',
  async (drain) => {
    const controller = new AbortController()
    let closing: Promise<void> | undefined
    const holdfast = await duringWrite(/bystander/, () => {
      controller.abort()
      closing = holdfast.close({ drain })
    })
    const add = (request: string, permits = 0): Operation => ({
      op: 'semaphore.add',
      name,
      request,
      requestMs: 60_000,
      permits,
      initial: 5,
    })
    const sent = await whileWaiting(
      () => [
        send(add('bystander', 10)),
        expect(holdfast.semaphore(name).acquire({ signal: controller.signal })).rejects.toThrow(/abort/),
      ],
      add,
    )
    await closing
    expect(sent.slice(0, 2)).toEqual(['UPDATE', 'COMMIT'])
    expect(await fixture.holdfast().semaphore(name).available()).toBe(15)
  },
)

test('repeated conflicts lead to a transaction even if a caller gives up during each write', async () => {
  const { cable, url } = await fixture.cable()
  engine = fixture.engine(url).engine
  await send(read('first'))
  const deliveries = [newDelivery(), newDelivery(), newDelivery()]
  let write = cable.holdRequest(/patient/)
  const calls = Promise.allSettled([
    // This runs alone, so that the others form one group behind it.
    send({ op: 'read.inspect', name }),
    // No exchange serves so long a lease.
    send(read('patient', 2e12)),
    ...deliveries.map((delivery, i) => engine.execute(read(`quitter ${i}`), delivery)),
  ])
  for (const delivery of deliveries) {
    await write.reached
    await fixture.query(changeRow())
    abandon(delivery)
    statements = []
    write.release()
    write = cable.holdRequest(/quitter/)
  }
  await calls
  expect(statements).toEqual(['UPDATE', 'SELECT', 'BEGIN', 'SELECT', 'UPDATE', 'COMMIT'])
})

test('a timeout ends the exchanges on a semaphore even if the caller has given up meanwhile', async () => {
  const permit = (owner: string): Operation => ({
    op: 'permits.acquire',
    name,
    owner,
    total: 9,
    leaseMs: 60_000,
  })
  await duringWrite(/loser/, () => fixture.query(changeRow()))
  await send(permit('first'))
  await send(permit('loser'))
  expect(await statementsOf(permit('by exchange'))).toHaveLength(1)
  await fixture.query('BEGIN')
  await fixture.query(changeRow())
  const delivery = newDelivery()
  setTimeout(() => abandon(delivery), 50)
  await expect(engine.execute(permit('quitter'), delivery)).rejects.toMatchObject({ kind: 'abandoned' })
  await fixture.query('COMMIT')
  expect(await statementsOf(permit('next'))).toContain('UPDATE')
})

test('after a small backlog, the next write is optimistic', async () => {
  await whileWaiting(() => readers(2).map(send))
  expect(await statementsOf(read('c'))).toEqual(['SELECT', 'UPDATE'])
})

test.each([0, 2_000])(
  'a late request counts its lease from before the wait, and a sleep of %i ms',
  async (sleptMs) => {
    const delivery = newDelivery()
    let calledAtMs = 0
    await whileWaiting(() => {
      const process = currentProcess()
      if (process !== undefined) process.clockOffsetMs += sleptMs
      calledAtMs = performance.now()
      return [engine.execute(read('late'), delivery)]
    })
    expect(calledAtMs - delivery.firstSentAtMs - sleptMs).toBeGreaterThan(400)
    expect(calledAtMs - delivery.firstSentAtMs - sleptMs).toBeLessThan(500)
  },
)

test.each<[string, () => Operation]>([
  ['a short lease', () => read('short', 1_000)],
  ['a short renewal', () => ({ op: 'read.renew', holds: [{ name, owner: 'first' }], ttlMs: 1_000 })],
  ['an inspection', () => ({ op: 'read.inspect', name })],
  ['updateLeaseTime()', () => ({ op: 'permits.update', name, id: 'p', leaseMs: 60_000, request: 'r' })],
  ['a release by id', () => ({ op: 'permits.releaseByIds', name, ids: ['p'], all: true })],
  [
    'trySet() with a TTL',
    () => ({ op: 'semaphore.set', name, permits: 1, ttlMs: 400, request: 'r', requestMs: 60_000 }),
  ],
  ['a release with a minHold', () => release(60_000)],
  [
    'a writer in the waitlist',
    () => ({ op: 'write.acquire', name, owner: 'w', count: 1, leaseMs: 60_000, waiter: 'w' }),
  ],
])('%s waits for the next write, and is not overtaken', async (_, operation) => {
  const behind = newDelivery()
  let calledAtMs = Infinity
  await whileWaiting(() => {
    calledAtMs = performance.now()
    return [send(operation()), engine.execute(read('behind'), behind)]
  })
  expect(behind.firstSentAtMs).toBeGreaterThan(calledAtMs)
})

test('requests for an exclusive lock do not join a transaction', async () => {
  const sent = await whileWaiting(() => ['a', 'b', 'c'].map(lock).map(send), lock)
  expect(sent).toEqual(['UPDATE', 'COMMIT', 'SELECT'])
})

test('the retry after a conflict also serves the requests that have queued up', async () => {
  const { cable, url } = await fixture.cable()
  engine = fixture.engine(url).engine
  await send(read('first'))
  const write = cable.holdRequest(/loser/)
  const losing = send(read('loser'))
  await write.reached
  await fixture.query(changeRow())
  const late = statementsOf(read('late'))
  write.release()
  await losing
  expect(await late).toEqual(['UPDATE', 'SELECT', 'UPDATE'])
})

test.each([
  ['commit', /COMMIT/, 'unknown', 1],
  ['update', /unanswered/, 'not-applied', 0],
])(
  'a transaction that gets no reply to its %s tells whether an undo is needed',
  async (_, pattern, outcome, sends) => {
    const { cable, url } = await fixture.cable()
    engine = fixture.engine(url).engine
    await whileWaiting(() => readers(3).map(send))
    void cable.holdReply(pattern).reached.then(() => cable.cutClients())
    const delivery = newDelivery()
    await expect(engine.execute(read('unanswered'), delivery)).rejects.toMatchObject({ outcome })
    expect(delivery.sends).toBe(sends)
  },
)

test('a transaction that finds no row to lock admits nobody, and grants nothing if another creates the row', async () => {
  const other = engine
  const writer = { op: 'write.acquire', name, owner: 'writer', count: 1, leaseMs: 60_000 } as const
  const { cable, url } = await fixture.cable()
  engine = fixture.engine(url).engine
  await whileWaiting(() => readers(3).map(send))
  await fixture.query(`DELETE FROM holdfast_locks ${fixture.where(name)}`)
  const [begin, insert] = [cable.holdRequest(/BEGIN/), cable.holdRequest(/overtaken/)]
  const overtaken = send(read('overtaken'))
  await begin.reached
  const delivery = newDelivery()
  const late = engine.execute(read('late'), delivery)
  begin.release()
  await insert.reached
  expect(delivery.sends).toBe(0)
  expect(await other.execute(writer, newDelivery())).toMatchObject({ outcome: 'granted' })
  insert.release()
  expect(await Promise.all([overtaken, late])).toMatchObject([{ outcome: 'busy' }, { outcome: 'busy' }])
})

test('a query is answered afresh if the write ahead of it is rolled back', async () => {
  const delivery = newDelivery()
  await duringWrite(/quitter/, () => abandon(delivery))
  await whileWaiting(() => readers(3).map(send))
  const inspect = () => send({ op: 'read.inspect', name })
  // The first runs alone, so that the others form one group behind it.
  const results = await Promise.allSettled([inspect(), engine.execute(read('quitter'), delivery), inspect()])
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled'])
  expect(statements.slice(-2)).toEqual(['ROLLBACK', 'SELECT'])
})
