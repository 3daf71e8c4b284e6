/**
 * Removes keys from a Redis server and records them as forced releases. The holders are read in the same
 * pipeline as the removal, so that no other holder is excused.
 *
 * Fencing counters and semaphore counters can only be restored by an operator, so the run restores them
 * immediately.
 */
import { Link } from '../test/support/link.js'
import { encode, type Value } from '../test/support/resp.js'
import type { RedisServer } from '../test/support/server.js'
import { LOOK, texts, viewOf, wordsOf } from './control.js'
import type { Slots, Votes } from './history.js'
import { now } from './journal.js'
import type { Scene } from './scene.js'
import type { Thing } from './things.js'

/** The part of a `FaultContext` that a removal needs. `specs` lists the locks that have keys on the server. */
export interface Losing extends Pick<Scene, 'things' | 'members' | 'tell'> {
  /** The server's hash slots. Undefined means all slots. */
  readonly slots?: Slots | undefined
}

/**
 * Returns the context for one of several independent servers. Only the first server stores objects other than
 * red locks.
 */
export function memberOf(scene: Scene, port: number): Losing {
  return { ...scene, slots: port === scene.members[0] ? undefined : [] }
}

type Command = readonly (string | number)[]

const PAUSE_MS = 60_000
const FILLERS = 300
const FILLER_BYTES = 10_000
/** An evicted fencing counter is restored this far above its last known value. */
const SKIPPED_TOKENS = 1_000

/** Flushes all keys except KEYS, the fencing counters. */
const FLUSH = `
local kept = {}
for i, key in ipairs(KEYS) do kept[i] = redis.call('get', key) end
redis.call('flushall')
for i, key in ipairs(KEYS) do if kept[i] then redis.call('set', key, kept[i]) end end`

/** Creates filler keys. KEYS: their name prefix. ARGV: the number of keys, and the bytes in each. */
const FILL = `for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, string.rep('x', ARGV[2])) end`

const CLEAR = `for i = 1, ARGV[1] do redis.call('del', KEYS[1] .. i) end`

/** Restores a fencing counter if it is missing. KEYS: the counter. ARGV: its new value. */
const REPAIR_COUNTER = `redis.call('set', KEYS[1], ARGV[1], 'NX')`

/**
 * Repairs a semaphore that lost one of its two keys. KEYS: its counter and its permit IDs. ARGV: its total
 * permits.
 */
const REPAIR_PERMITS = `
if redis.call('exists', KEYS[1]) == 0 then redis.call('del', KEYS[2])
elseif redis.call('exists', KEYS[2]) == 0 then redis.call('set', KEYS[1], ARGV[1]) end`

/** KEYS: a lock. Returns its remaining TTL, then its owners. */
const VOTES = `return {redis.call('pttl', KEYS[1]), unpack(redis.call('hkeys', KEYS[1]))}`

/** Flushes the server, except for fencing counters. The commands in `then` are sent in the same pipeline. */
export async function flushAll(port: number, losing: Losing, then: readonly Command[] = []): Promise<void> {
  const { things, tell, slots } = losing
  await using link = await Link.open(port)
  const sha = String(await link.send('SCRIPT', 'LOAD', LOOK))
  const counters = countersOf(things)
  const votes = await votesBeside(port, losing)
  const from = now()
  const looks = await sendAll(link, [
    ...things.map((thing) => ['EVALSHA', sha, ...wordsOf(thing)]),
    ['EVAL', FLUSH, counters.length, ...counters],
    ...then,
  ])
  tell({ is: 'wiped', from, slots })
  for (const [i, { name: lock }] of things.entries())
    tell({ is: 'forced', from, lock, fields: fieldsIn(looks[i] ?? null), votes: votes.get(lock) })
}

/** Flushes and kills a server, so that it restarts without its data. */
export async function endEmpty(server: RedisServer, losing: Losing): Promise<void> {
  // The pause keeps clients from writing between the flush and the kill.
  await flushAll(server.port, losing, [['CLIENT', 'PAUSE', PAUSE_MS, 'ALL']])
  await server.kill()
}

/** Makes the server evict about half of its keys at random. */
export async function evictSome(port: number, losing: Losing): Promise<void> {
  const { things, tell, slots } = losing
  await using link = await Link.open(port)
  const sha = String(await link.send('SCRIPT', 'LOAD', LOOK))
  const looks = [
    ...things.map((thing) => ['EVALSHA', sha, ...wordsOf(thing)]),
    ['KEYS', '{*:rwlock_timeout:*'],
  ]
  const repairs = await repairsOf(link, things)
  await link.send('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory-eviction-tenacity', 100)
  // The hash tag puts the filler keys on this server in a cluster.
  const fillers = `{${things[0]?.name ?? ''}} filler `
  await link.send('EVAL', FILL, 1, fillers, FILLERS, FILLER_BYTES)
  const used = /^used_memory:(\d+)/m.exec(String(await link.send('INFO', 'memory')))?.[1]
  const limit = Number(used) - (FILLERS * FILLER_BYTES) / 2
  const votes = await votesBeside(port, losing)
  const from = now()
  // Redis executes commands from one write without interleaving others, and evicts before a command, never
  // during one.
  const replies = await sendAll(link, [
    ...looks,
    ['CONFIG', 'SET', 'maxmemory', limit],
    ['PING'],
    ['CONFIG', 'SET', 'maxmemory', 0],
    ...repairs,
    ...looks,
  ])
  tell({ is: 'wiped', from, slots })
  const [before, after] = [replies.slice(0, looks.length), replies.slice(-looks.length)]
  for (const [i, thing] of things.entries()) {
    const gone = missing(fieldsIn(before[i] ?? null), fieldsIn(after[i] ?? null))
    const keys = missing(texts(before.at(-1) ?? null), texts(after.at(-1) ?? null))
    const fields = [...gone, ...readersOf(thing, keys)]
    tell({ is: 'forced', from, lock: thing.name, fields, votes: votes.get(thing.name) })
  }
  await link.send('EVAL', CLEAR, 1, fillers, FILLERS)
}

/** For each red lock, the votes on all its members but the one at `port`. */
async function votesBeside(port: number, { things, members }: Losing): Promise<ReadonlyMap<string, Votes>> {
  const votes = new Map<string, Votes>()
  for (const { name } of things.filter(({ kind }) => kind === 'red')) {
    const others = await Promise.all(members.filter((one) => one !== port).map((one) => votesAt(one, name)))
    votes.set(name, { members: members.length, others: others.flat() })
  }
  return votes
}

async function votesAt(port: number, lock: string): Promise<Votes['others']> {
  await using link = await Link.open(port)
  const sentAt = now()
  const [ttlMs, ...fields] = texts(await link.send('EVAL', VOTES, 1, lock))
  return fields.map((field) => ({ field, until: sentAt + Number(ttlMs) }))
}

/** Sends the commands in one write, so that no other client's command runs between them. */
function sendAll(link: Link, commands: readonly Command[]): Promise<readonly Value[]> {
  const [first, ...others] = commands.map((command) => encode(command.map(String)))
  if (first === undefined) return Promise.resolve([])
  // The first call sends all commands. The empty writes only wait for the remaining replies.
  return Promise.all([
    link.sendBytes(Buffer.concat([first, ...others])),
    ...others.map(() => link.sendBytes(Buffer.alloc(0))),
  ])
}

async function repairsOf(link: Link, things: readonly Thing[]): Promise<readonly Command[]> {
  const counters = await Promise.all(
    countersOf(things).map(async (key) => ({ key, value: Number(await link.send('GET', key)) })),
  )
  const semaphores = things.filter(({ kind }) => kind === 'permits')
  return [
    ...counters.map(({ key, value }) => ['EVAL', REPAIR_COUNTER, 1, key, value + SKIPPED_TOKENS]),
    ...semaphores.map(({ name, permits = 1 }) => [
      ...['EVAL', REPAIR_PERMITS, 2],
      ...[name, `{${name}}:timeout`, permits],
    ]),
  ]
}

function countersOf(things: readonly Thing[]): string[] {
  return things.filter(({ kind }) => kind === 'fenced').map(({ name }) => `redisson_lock_token:{${name}}`)
}

/** Returns the holder fields in a snapshot reply, without readers whose first hold has expired. */
function fieldsIn(reply: Value): string[] {
  return viewOf(reply)
    .holders.filter(({ count }) => count > 0)
    .map(({ field }) => field)
}

function missing(before: readonly string[], after: readonly string[]): string[] {
  return before.filter((word) => !after.includes(word))
}

/** Returns the readers that lost at least one hold key, given the removed `keys`. */
function readersOf({ name, kind }: Thing, keys: readonly string[]): string[] {
  if (kind !== 'read-write') return []
  const start = `{${name}}:`
  const own = keys.filter((key) => key.startsWith(start))
  return own.map((key) => key.slice(start.length).replace(/:rwlock_timeout:\d+$/, ''))
}
