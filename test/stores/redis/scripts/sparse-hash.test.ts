/**
 * Hashes that lose thousands of fields during a background save. The table cannot shrink, so HSCAN returns
 * empty pages.
 */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.ts'
import { eventually } from '../../../support/eventually.ts'
import { raw, type Raw } from '../../../support/raw.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { evaluate } from './fixture.ts'
import { LOCK, locks, OWNER, UNRESERVED } from './arguments.ts'

const HOLDERS = Array.from({ length: 4_000 }, (_, i) => `9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:${i + 1}`)
/** Keeps the background save running until all holders are deleted. FLUSHALL aborts it. */
const KEY_SAVE_DELAY_US = 60_000_000

let server: RedisServer
let connection: Raw

beforeAll(async () => {
  server = await startRedis()
  connection = await raw(server.port)
  await connection.command('CONFIG', 'SET', 'rdb-key-save-delay', KEY_SAVE_DELAY_US)
})
beforeEach(() => connection.command('FLUSHALL'))
afterAll(async () => {
  await connection.command('FLUSHALL')
  await connection[Symbol.asyncDispose]()
  await server.stop()
})

/** Adds all holders, then deletes all but the one that HSCAN returns last. Returns that holder. */
async function makeSparseHash(...mode: readonly string[]): Promise<string> {
  await connection.command('HSET', LOCK, ...mode, ...HOLDERS.flatMap((holder) => [holder, '1']))
  const last = (await scanFields()).filter((field) => field !== 'mode').at(-1) ?? ''
  // The server does not resize hash tables during a background save.
  await eventually(tryBackgroundSave, 'a background save has started')
  await connection.command('HDEL', LOCK, ...HOLDERS.filter((holder) => holder !== last))
  return last
}

/** Tries to start a background save. Fails until the server has noticed that the previous one ended. */
function tryBackgroundSave(): Promise<boolean> {
  return connection.command('BGSAVE').then(
    () => true,
    () => false,
  )
}

async function scanFields(): Promise<readonly string[]> {
  const fields: string[] = []
  let cursor = '0'
  do {
    const [next, page] = (await connection.command('HSCAN', LOCK, cursor, 'COUNT', 1_000)) as [
      string,
      string[],
    ]
    fields.push(...page.filter((_, i) => i % 2 === 0))
    cursor = next
  } while (cursor !== '0')
  return fields
}

async function reply<A, R>(definition: ScriptDefinition<A, R>, args: A): Promise<unknown> {
  return definition.decode(await evaluate(connection, definition, args))
}

test('the last of 4,000 readers in a sparsely filled Redis hash blocks a writer and is found by `inspect`', async () => {
  const holder = await makeSparseHash('mode', 'read')
  const args = { lock: LOCK, tombstone: 'none', owner: OWNER, count: 1, leaseMs: 30_000 }
  expect(await reply(scripts.writeAcquire, { ...UNRESERVED, ...args })).toEqual({
    outcome: 'reading',
    ttlMs: -1,
    holder,
    readers: 1,
  })
  expect(await reply(scripts.writeInspect, { lock: LOCK })).toEqual({ outcome: 'free' })
  expect(await reply(scripts.readInspect, { lock: LOCK })).toMatchObject({ outcome: 'held' })
})

test('the last of 4,000 holders in a sparsely filled Redis hash blocks another owner of a plain lock', async () => {
  const holder = await makeSparseHash()
  const busy = { outcome: 'busy', ttlMs: -1, holder }
  expect(await reply(scripts.lockAcquire, locks.acquire({ owner: 'another' }))).toEqual(busy)
})

test('write/acquire returns `wrongType` for an unrelated field in a sparsely filled Redis hash', async () => {
  const last = await makeSparseHash('mode', 'read')
  await connection.command('HDEL', LOCK, last)
  await connection.command('HSET', LOCK, 'colour', 'red')
  const args = { lock: LOCK, tombstone: 'none', owner: OWNER, count: 1, leaseMs: 30_000 }
  expect(await reply(scripts.writeAcquire, { ...UNRESERVED, ...args })).toEqual({ outcome: 'wrongType' })
})
