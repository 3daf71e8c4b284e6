/** The key that records a semaphore's `permits` option. The property tests compare its content with the model. */
import { expect, test } from 'vitest'
import { connect } from '../../../../src/index.ts'
import {
  A,
  acquire,
  addPermits,
  B,
  C,
  connection,
  COUNTER,
  OPTION_KEY,
  server,
  set,
  setUpPermitServer,
} from './permits-fixture.ts'

setUpPermitServer()

const ttlOf = (key: string) => connection.command('PTTL', key)

test.each([
  ['a grant of one permit', [B], 4],
  ['a grant of several permits', [B, C], 4],
  ['a refusal that lowers the total', [B], 1],
])("%s gives the record the counter's TTL", async (_, ids, total) => {
  await acquire([A], { total: 4 })
  await connection.command('PEXPIRE', COUNTER, 600_000)
  await acquire(ids, { total })
  for (const key of [COUNTER, OPTION_KEY]) expect(await ttlOf(key)).toBeGreaterThan(300_000)
})

test.each([set, addPermits])("the mark of a total gets the counter's TTL (%#)", async (change) => {
  await connection.command('SET', COUNTER, 4, 'PX', 600_000)
  await change(2)
  for (const key of [COUNTER, OPTION_KEY]) expect(await ttlOf(key)).toBeGreaterThan(300_000)
})

test('the record loses its TTL after the counter has', async () => {
  await acquire([A], { total: 4 })
  await connection.command('PEXPIRE', COUNTER, 600_000)
  await acquire([B], { total: 4 })
  await connection.command('PERSIST', COUNTER)
  await acquire([C], { total: 4 })
  expect(await ttlOf(OPTION_KEY)).toBe(-1)
})

test.each([true, false])('delete() removes the record; the counter exists: %s', async (hasCounter) => {
  await using holdfast = await connect(`redis://127.0.0.1:${String(server.port)}`)
  const semaphore = holdfast.permitSemaphore(COUNTER, { permits: 2 })
  await semaphore.using(() => undefined)
  expect(await connection.command('GET', OPTION_KEY)).toBe('2')
  if (!hasCounter) await connection.command('DEL', COUNTER)
  expect([await semaphore.delete(), await connection.command('EXISTS', OPTION_KEY)]).toEqual([hasCounter, 0])
})

test('locks() does not list the record, and deleting `{a}` spares that of `a`', async () => {
  await using holdfast = await connect(`redis://127.0.0.1:${String(server.port)}`)
  await using _lease = await holdfast.permitSemaphore(COUNTER, { permits: 2 }).acquire()
  await holdfast.permitSemaphore(`{${COUNTER}}`).delete()
  const names = []
  for await (const { name } of holdfast.locks()) names.push(name)
  expect([names, await connection.command('GET', OPTION_KEY)]).toEqual([[COUNTER], '2'])
})
