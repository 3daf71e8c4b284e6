/** Hashes that thousands have left while the server took a copy of its data: their table is nearly empty, and so is a page of it. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.js'
import type { ScriptDefinition } from '../../../../src/stores/redis/script.js'
import { eventually } from '../../../support/eventually.js'
import { raw, type Raw } from '../../../support/raw.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { evaluate } from './stage.js'
import { LOCK, locks, OWNER, UNRESERVED } from './words.js'

const HOLDERS = Array.from({ length: 4_000 }, (_, i) => `9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d:${i + 1}`)
/** So the copy is not done before all have left; FLUSHALL ends it. */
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

/** All holders but one leave; gives the one that stays, which a scan comes to last. */
async function left(...mode: readonly string[]): Promise<string> {
  await link.command('HSET', LOCK, ...mode, ...HOLDERS.flatMap((holder) => [holder, '1']))
  const last = (await scanned()).filter((field) => field !== 'mode').at(-1) ?? ''
  // While the copy is made the server leaves the table as large as it is.
  await eventually(copying, 'a copy is begun')
  await link.command('HDEL', LOCK, ...HOLDERS.filter((holder) => holder !== last))
  return last
}

/** Begins a copy; not before the server has noticed the end of the one before. */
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

test('the last of thousands of readers keeps a writer out, and both sides can be looked at', async () => {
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

test('the last of thousands of holders keeps others out of a plain lock', async () => {
  const holder = await left()
  const busy = { outcome: 'busy', ttlMs: -1, holder }
  expect(await reply(scripts.lockAcquire, locks.acquire({ owner: 'another' }))).toEqual(busy)
})

test("what is somebody's data is told to be so, however far behind it stands", async () => {
  const last = await left('mode', 'read')
  await link.command('HDEL', LOCK, last)
  await link.command('HSET', LOCK, 'colour', 'red')
  const terms = { lock: LOCK, tombstone: 'none', owner: OWNER, count: 1, leaseMs: 30_000 }
  expect(await reply(scripts.writeAcquire, { ...UNRESERVED, ...terms })).toEqual({ outcome: 'foreign' })
})
