/**
 * Hashes that lose thousands of fields during a background save. The table cannot shrink, so HSCAN returns
 * empty pages.
 */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.js'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.js'
import { eventually } from '../../../support/eventually.js'
import { raw, type Raw } from '../../../support/raw.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { evaluate } from './fixture.js'
import { LOCK, locks, OWNER, UNRESERVED } from './arguments.js'

const HOLDERS = Array.from({ length: 4_000 }, (_, i) => `9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:${i + 1}`)
/** Keeps the background save running until all holders are deleted. FLUSHALL aborts it. */
const KEY_TAKES_US = 60_000_000

let server: RedisServer
let link: Raw

beforeAll(async () => {
  server = await startRedis()
  link = await raw(server.port)
  await link.command('CONFIG', 'SET', 'rdb-key-save-delay', KEY_TAKES_US)
})
beforeEach(() => link.command('FLUSHALL'))
afterAll(async () => {
  await link.command('FLUSHALL')
  await link[Symbol.asyncDispose]()
  await server.stop()
})

/** Adds all holders, then deletes all but the one that HSCAN returns last. Returns that holder. */
async function left(...mode: readonly string[]): Promise<string> {
  await link.command('HSET', LOCK, ...mode, ...HOLDERS.flatMap((holder) => [holder, '1']))
  const last = (await scanned()).filter((field) => field !== 'mode').at(-1) ?? ''
  // The server does not resize hash tables during a background save.
  await eventually(copying, 'a background save has started')
  await link.command('HDEL', LOCK, ...HOLDERS.filter((holder) => holder !== last))
  return last
}

/** Tries to start a background save. Fails until the server has noticed that the previous one ended. */
function copying(): Promise<boolean> {
  return link.command('BGSAVE').then(
    () => true,
    () => false,
  )
}

async function scanned(): Promise<readonly string[]> {
  const fields: string[] = []
  let cursor = '0'
  do {
    const [next, page] = (await link.command('HSCAN', LOCK, cursor, 'COUNT', 1_000)) as [string, string[]]
    fields.push(...page.filter((_, i) => i % 2 === 0))
    cursor = next
  } while (cursor !== '0')
  return fields
}

async function reply<A, R>(definition: ScriptDefinition<A, R>, args: A): Promise<unknown> {
  return definition.decode(await evaluate(link, definition, args))
}

test('the last of 4,000 readers in a sparse hash blocks a writer and is found by inspect', async () => {
  const holder = await left('mode', 'read')
  const terms = { lock: LOCK, tombstone: 'none', owner: OWNER, count: 1, leaseMs: 30_000 }
  expect(await reply(scripts.writeAcquire, { ...UNRESERVED, ...terms })).toEqual({
    outcome: 'reading',
    ttlMs: -1,
    holder,
  })
  expect(await reply(scripts.writeInspect, { lock: LOCK })).toEqual({ outcome: 'free' })
  expect(await reply(scripts.readInspect, { lock: LOCK })).toMatchObject({ outcome: 'held' })
})

test('the last of 4,000 holders in a sparse hash blocks another owner of a plain lock', async () => {
  const holder = await left()
  const busy = { outcome: 'busy', ttlMs: -1, holder }
  expect(await reply(scripts.lockAcquire, locks.acquire({ owner: 'another' }))).toEqual(busy)
})

test('write/acquire returns `foreign` for an unrelated field in a sparse hash', async () => {
  const last = await left('mode', 'read')
  await link.command('HDEL', LOCK, last)
  await link.command('HSET', LOCK, 'colour', 'red')
  const terms = { lock: LOCK, tombstone: 'none', owner: OWNER, count: 1, leaseMs: 30_000 }
  expect(await reply(scripts.writeAcquire, { ...UNRESERVED, ...terms })).toEqual({ outcome: 'foreign' })
})
