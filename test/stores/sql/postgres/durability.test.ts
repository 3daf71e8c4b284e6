import { expect, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import { treatRowsAsBusy } from '../../../faults/databases/busy-semaphore-races.ts'
import { POSTGRES, openFixture } from '../../../faults/databases/fixture.ts'
import { CALLS, FORGETFUL_OPS } from '../../../support/calls.ts'
import { eventually } from '../../../support/eventually.ts'

test('an acquire always waits for the synchronous standby, but a release waits only for a long lease', async () => {
  await using fixture = await openFixture(POSTGRES, {})
  const lease = await fixture.holdfast().lock('held').acquire()
  const long = await fixture
    .holdfast({ commandTimeout: 1_000 })
    .lock('long')
    .acquire({ leaseTime: 86_400_000 })
  const others = fixture.holdfast({ commandTimeout: 1_000, unavailableAfter: 0 })
  // After this, durable commits wait for a standby that does not exist.
  await fixture.query("ALTER SYSTEM SET synchronous_standby_names = 'nobody'")
  await fixture.query('SELECT pg_reload_conf()')
  let name = 0
  const refused = () =>
    others
      .lock(`other ${String(++name)}`)
      .acquire()
      .then(
        () => false,
        (error: unknown) => error,
      )
  await eventually(async () => (await refused()) !== false, 'the server has reloaded its configuration')
  expect(await refused()).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  expect(await lease.release()).toBe('released')
  expect(await long.release()).toBe('unknown')
  await fixture.query('ALTER SYSTEM RESET synchronous_standby_names')
  await fixture.query('SELECT pg_reload_conf()')
})

/**
 * Turns synchronous commit off before each write, as another client of a pooler may have done. A deferred trigger
 * records the setting with which the write commits.
 */
const RECORD_COMMITS = `CREATE TABLE commits (setting text);
  CREATE FUNCTION turn_off() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN SET LOCAL synchronous_commit = off; RETURN NEW; END $$;
  CREATE TRIGGER turn_off BEFORE INSERT OR UPDATE ON holdfast_locks FOR EACH ROW EXECUTE FUNCTION turn_off();
  CREATE FUNCTION record_commit() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO commits VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
  CREATE CONSTRAINT TRIGGER record_commit AFTER INSERT OR UPDATE ON holdfast_locks
    INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION record_commit()`

test('every statement that grants or extends a lease commits synchronously', async () => {
  await using fixture = await openFixture(POSTGRES)
  await fixture.query(RECORD_COMMITS)
  const holdfast = fixture.holdfast({ commandTimeout: 30_000, lockWatchdogTimeout: 3_600_000 })
  const expectDurable = async <T>(what: string, call: () => Promise<T>): Promise<T> => {
    await fixture.query('DELETE FROM commits')
    const result = await call()
    expect.soft(await fixture.query('SELECT DISTINCT setting FROM commits'), what).toEqual([['on']])
    return result
  }
  const lease = await expectDurable('a free lock', () => holdfast.lock('free').acquire())
  await expectDurable('a renewal', () => lease.extend(7_200_000))
  await expectDurable('the release of a long lease', () => lease.release())

  const multiLock = holdfast.multiLock([holdfast.lock('a'), holdfast.lock('b')])
  for (const rows of ['new rows', 'used rows'])
    await (await expectDurable(`a multi-lock on ${rows}`, () => multiLock.acquire())).release()

  const semaphore = holdfast.semaphore('counted', { permits: 2 })
  for (const row of ['an inserted row', 'an updated row']) await expectDurable(row, () => semaphore.acquire())

  const permits = holdfast.permitSemaphore('leased', { permits: 2 })
  await expectDurable('a first permit', () => permits.acquire())
  treatRowsAsBusy()
  await expectDurable('a permit of a busy semaphore', () => permits.acquire())
})

test('releases that share a statement wait for the disk if any of their leases is long', async () => {
  await using fixture = await openFixture(POSTGRES)
  await fixture.query(RECORD_COMMITS)
  const holdfast = fixture.holdfast({ identity: false, commandTimeout: 30_000 })
  const short = await holdfast.lock('short').acquire({ leaseTime: 25_000 })
  const long = await holdfast.lock('long').acquire({ leaseTime: 86_400_000 })
  await fixture.query('DELETE FROM commits')
  await Promise.all([short.release(), long.release()])
  expect(await fixture.query('SELECT setting FROM commits')).toEqual([['on'], ['on']])
})

test('a busy semaphore waits for the disk unless it only takes back short leases', async () => {
  await using fixture = await openFixture(POSTGRES)
  await fixture.query(RECORD_COMMITS)
  const { engine } = fixture.engine(undefined, { commandTimeout: 30_000 })
  const name = 'busy'
  const acquire = (owner: string, leaseMs: number): Operation => ({
    op: 'permits.acquire',
    name,
    owner,
    total: 9,
    leaseMs,
  })
  const release = (owner: string): Operation => ({
    op: 'permits.release',
    name,
    owner,
    keepMs: 0,
    tombstoneMs: 0,
  })
  const commitsOf = async (...operations: readonly Operation[]): Promise<readonly unknown[]> => {
    await fixture.query('DELETE FROM commits')
    // The query runs alone, so that the operations form one group behind it.
    const query: Operation = { op: 'permits.count', name }
    await Promise.all([query, ...operations].map((operation) => engine.execute(operation, newDelivery())))
    return (await fixture.query('SELECT setting FROM commits')).flat()
  }
  await commitsOf(acquire('a,b,c', 30_000), acquire('long', 600_000))
  treatRowsAsBusy()
  expect(await commitsOf(release('a'))).toEqual(['off'])
  expect(await commitsOf(release('b'), acquire('next', 30_000))).toEqual(['on'])
  expect(await commitsOf(release('c'), release('long'))).toEqual(['on'])
})

test('a retried change commits synchronously again, because the standby may lack its first attempt', async () => {
  await using fixture = await openFixture(POSTGRES)
  await fixture.query(RECORD_COMMITS)
  const { holdfast, engine } = fixture.engine(undefined, {
    identity: false,
    commandTimeout: 30_000,
    lockWatchdogTimeout: 3_600_000,
  })
  const execute = engine.execute.bind(engine)
  const hasCommitted = async () =>
    (await fixture.query('DELETE FROM commits RETURNING setting')).flat().includes('on')
  for (const { title, effect, prepare } of CALLS) {
    const call = await prepare(holdfast, title)
    await hasCommitted()
    let writes = 0
    let previous: Promise<unknown> = Promise.resolve()
    // Operations run one at a time, so that each commit belongs to a known attempt.
    engine.execute = (operation, delivery) => {
      const retried = previous.then(async () => {
        const reply = await execute(operation, delivery)
        const isWrite = await hasCommitted()
        if (isWrite) writes++
        await execute(operation, delivery)
        expect
          .soft(await hasCommitted(), `${operation.op} in ${title}`)
          .toBe(isWrite && !FORGETFUL_OPS.test(operation.op))
        return reply
      })
      previous = retried
      return retried
    }
    await call()
    engine.execute = execute
    // A call's background command must not count the commits of the next call.
    await previous
    expect.soft(writes > 0, title).toBe(effect !== 'reads')
  }
})
