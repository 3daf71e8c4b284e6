/**
 * Removes keys from a Redis server and records the removals. The holders are read in the
 * same pipeline as the removal, so the history lists exactly the holders that were removed.
 *
 * In production, an operator has to restore lost fencing counters and semaphore counters. The safety run
 * plays that role and restores them immediately, except for the counters of clock tokens.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { RespConnection } from '../../test/support/resp-connection.ts'
import { encode, type Value } from '../../test/support/resp.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { SNAPSHOT_SCRIPT, toStrings, parseSnapshot, snapshotArgs } from '../topologies/admin/redis.ts'
import type { RemovalCause } from '../checks/causes.ts'
import type { Slots, Votes } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { FaultContext } from './fault.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

/**
 * What a fault needs to flush or evict one server's keys and record the loss. `specs` lists the locks that
 * have keys on that server.
 */
export interface RemovalContext extends Pick<FaultContext, 'specs' | 'members' | 'clockTokens' | 'record'> {
  /** The server's hash slots. Undefined means all slots. */
  readonly slots?: Slots | undefined
}

/**
 * Returns the context for removing keys from one of the independent servers that red locks use. The first
 * server also stores all other locks, latches and semaphores, so its data loss affects every key. For the
 * other servers, `slots` is empty, which tells the checker that those other keys are unaffected.
 */
export function removalContextForRedLockServer(context: FaultContext, port: number): RemovalContext {
  return { ...context, slots: port === context.members[0] ? undefined : [] }
}

type Command = readonly (string | number)[]

const CLIENT_PAUSE_MS = 60_000
const FILLER_KEY_COUNT = 300
const FILLER_BYTES = 10_000
/**
 * The amount that is added to a fencing counter's last known value when the counter is restored after an
 * eviction. The margin covers tokens that were issued after that value was read.
 */
const TOKEN_RESTORE_MARGIN = 1_000

/** A Lua script that flushes the server but preserves the fencing counters, which are passed in KEYS. */
const FLUSH_SCRIPT = `
local kept = {}
for i, key in ipairs(KEYS) do kept[i] = redis.call('get', key) end
redis.call('flushall')
for i, key in ipairs(KEYS) do if kept[i] then redis.call('set', key, kept[i]) end end`

/**
 * A Lua script that uses up memory with filler keys. KEYS: their name prefix. ARGV: the number of keys, and
 * the size of each in bytes.
 */
const FILL_SCRIPT = `for i = 1, ARGV[1] do redis.call('set', KEYS[1] .. i, string.rep('x', ARGV[2])) end`

const DELETE_FILLERS_SCRIPT = `for i = 1, ARGV[1] do redis.call('del', KEYS[1] .. i) end`

/** Restores a fencing counter if it is missing. KEYS: the counter. ARGV: its new value. */
const REPAIR_COUNTER_SCRIPT = `redis.call('set', KEYS[1], ARGV[1], 'NX')`

/**
 * A Lua script that resets a semaphore after one of its two keys was evicted. KEYS[1] is the counter of
 * available permits, and KEYS[2] holds the IDs of the acquired permits. ARGV[1] is the total number of
 * permits.
 */
const REPAIR_PERMITS_SCRIPT = `
if redis.call('exists', KEYS[1]) == 0 then redis.call('del', KEYS[2])
elseif redis.call('exists', KEYS[2]) == 0 then redis.call('set', KEYS[1], ARGV[1]) end`

/** A Lua script that returns a lock's remaining TTL, followed by its owners. KEYS: the lock's key. */
const READ_OWNERS_SCRIPT = `return {redis.call('pttl', KEYS[1]), unpack(redis.call('hkeys', KEYS[1]))}`

/** Flushes the server, except for counters that need repair. `followingCommands` are sent in the same pipeline. */
export async function flushAll(
  port: number,
  removalContext: RemovalContext,
  why: RemovalCause = 'flushed',
  followingCommands: readonly Command[] = [],
): Promise<void> {
  const { specs, record, slots } = removalContext
  await using connection = await RespConnection.open(port)
  const snapshotScriptSha = String(await connection.send('SCRIPT', 'LOAD', SNAPSHOT_SCRIPT))
  const counterKeys = countersToRestore(removalContext)
  const votes = await readOwnersOnOtherServers(port, removalContext)
  const flushSentAt = now()
  const snapshots = await sendPipelined(connection, [
    ...specs.map((spec) => ['EVALSHA', snapshotScriptSha, ...snapshotArgs(spec)]),
    ['EVAL', FLUSH_SCRIPT, counterKeys.length, ...counterKeys],
    ...followingCommands,
  ])
  record({ is: 'wiped', from: flushSentAt, why, slots })
  for (const [i, { name: lock }] of specs.entries())
    record({
      is: 'forced',
      from: flushSentAt,
      why,
      lock,
      fields: holderFieldsIn(snapshots[i] ?? null),
      votes: votes.get(lock),
    })
}

/** Flushes and kills a server, and starts it again after `downMs`. */
export async function restartWithoutData(
  server: RedisServer,
  removalContext: RemovalContext,
  downMs: number,
): Promise<void> {
  // The pause keeps clients from writing between the flush and the kill.
  await flushAll(server.port, removalContext, 'restarted', [['CLIENT', 'PAUSE', CLIENT_PAUSE_MS, 'ALL']])
  await server.kill()
  const killedAt = now()
  await sleep(downMs)
  const startedAt = now()
  await server.start()
  removalContext.record({ is: 'restarted', from: startedAt, killedAt })
}

/**
 * Makes the server evict about half of its keys at random, and resolves to whether it evicted any. The policy stays
 * `allkeys-random`. The memory limit does not, because evictions at other times could not be recorded.
 */
export async function evictRandomKeys(port: number, removalContext: RemovalContext): Promise<boolean> {
  const { specs, record, slots } = removalContext
  await using connection = await RespConnection.open(port)
  const sha = String(await connection.send('SCRIPT', 'LOAD', SNAPSHOT_SCRIPT))
  const snapshotCommands = [
    ...specs.map((spec) => ['EVALSHA', sha, ...snapshotArgs(spec)]),
    ['KEYS', '{*:rwlock_timeout:*'],
  ]
  const repairCommands = await buildRepairCommands(connection, removalContext)
  await connection.send('CONFIG', 'SET', 'maxmemory-eviction-tenacity', 100)
  // The filler keys only use up memory. In a cluster they must be stored on this server, so use the name of
  // one of its locks as their hash tag.
  const fillerPrefix = `{${specs[0]?.name ?? ''}} filler `
  await connection.send('EVAL', FILL_SCRIPT, 1, fillerPrefix, FILLER_KEY_COUNT, FILLER_BYTES)
  const infoBefore = String(await connection.send('INFO'))
  // What replicas have yet to receive does not count towards the limit.
  const usedBytes =
    infoNumber(infoBefore, 'used_memory') - infoNumber(infoBefore, 'mem_not_counted_for_evict')
  const memoryLimitBytes = usedBytes - (FILLER_KEY_COUNT * FILLER_BYTES) / 2
  const votes = await readOwnersOnOtherServers(port, removalContext)
  const evictionSentAt = now()
  // Redis runs these pipelined commands without another client's command in between. It evicts keys only
  // between commands, never during one.
  const replies = await sendPipelined(connection, [
    ...snapshotCommands,
    ['CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory', memoryLimitBytes],
    ['PING'],
    ['CONFIG', 'SET', 'maxmemory', 0],
    ...repairCommands,
    ...snapshotCommands,
  ])
  record({ is: 'wiped', from: evictionSentAt, why: 'evicted', slots })
  const [repliesBefore, repliesAfter] = [
    replies.slice(0, snapshotCommands.length),
    replies.slice(-snapshotCommands.length),
  ]
  for (const [i, spec] of specs.entries()) {
    const evictedHolders = removedItems(
      holderFieldsIn(repliesBefore[i] ?? null),
      holderFieldsIn(repliesAfter[i] ?? null),
    )
    const evictedKeys = removedItems(
      toStrings(repliesBefore.at(-1) ?? null),
      toStrings(repliesAfter.at(-1) ?? null),
    )
    const removedHolderFields = [...evictedHolders, ...evictedReadersOf(spec, evictedKeys)]
    record({
      is: 'forced',
      from: evictionSentAt,
      why: 'evicted',
      lock: spec.name,
      fields: removedHolderFields,
      votes: votes.get(spec.name),
    })
  }
  await connection.send('EVAL', DELETE_FILLERS_SCRIPT, 1, fillerPrefix, FILLER_KEY_COUNT)
  const infoAfter = String(await connection.send('INFO', 'stats'))
  return infoNumber(infoAfter, 'evicted_keys') > infoNumber(infoBefore, 'evicted_keys')
}

/** Restores the policy `noeviction`. */
export async function stopEvictions(port: number): Promise<void> {
  await using connection = await RespConnection.open(port)
  await connection.send('CONFIG', 'SET', 'maxmemory-policy', 'noeviction')
}

function infoNumber(info: string, field: string): number {
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(info)?.[1])
}

/**
 * Reads which owners hold each red lock on its other servers, that is, on all except the server at `port`.
 */
async function readOwnersOnOtherServers(
  port: number,
  { specs, members }: RemovalContext,
): Promise<ReadonlyMap<string, Votes>> {
  const votes = new Map<string, Votes>()
  for (const { name } of specs.filter(({ kind }) => kind === 'red')) {
    const ownersByServer = await Promise.all(
      members
        .filter((memberPort) => memberPort !== port)
        .map((memberPort) => readOwnersOnServer(memberPort, name)),
    )
    votes.set(name, { members: members.length, others: ownersByServer.flat() })
  }
  return votes
}

async function readOwnersOnServer(port: number, lock: string): Promise<Votes['others']> {
  await using connection = await RespConnection.open(port)
  const sentAt = now()
  const [ttlMs, ...fields] = toStrings(await connection.send('EVAL', READ_OWNERS_SCRIPT, 1, lock))
  return fields.map((field) => ({ field, until: sentAt + Number(ttlMs) }))
}

/** Sends the commands in one write, so that no other client's command runs between them. */
function sendPipelined(connection: RespConnection, commands: readonly Command[]): Promise<readonly Value[]> {
  const [firstCommand, ...otherCommands] = commands.map((command) => encode(command.map(String)))
  if (firstCommand === undefined) return Promise.resolve([])
  // The first `sendBytes` call writes all commands at once. Each call resolves to one reply, so the later
  // calls write nothing and only collect the remaining replies.
  return Promise.all([
    connection.sendBytes(Buffer.concat([firstCommand, ...otherCommands])),
    ...otherCommands.map(() => connection.sendBytes(Buffer.alloc(0))),
  ])
}

async function buildRepairCommands(
  connection: RespConnection,
  context: RemovalContext,
): Promise<readonly Command[]> {
  const tokenCounters = await Promise.all(
    countersToRestore(context).map(async (key) => ({
      key,
      value: Number(await connection.send('GET', key)),
    })),
  )
  const semaphores = context.specs.filter(({ kind }) => kind === 'permits')
  return [
    ...tokenCounters.map(({ key, value }) => [
      'EVAL',
      REPAIR_COUNTER_SCRIPT,
      1,
      key,
      value + TOKEN_RESTORE_MARGIN,
    ]),
    ...semaphores.map(({ name, permits = 1 }) => [
      ...['EVAL', REPAIR_PERMITS_SCRIPT, 2],
      ...[name, `{${name}}:timeout`, permits],
    ]),
  ]
}

function countersToRestore({ specs, clockTokens = false }: RemovalContext): string[] {
  if (clockTokens) return []
  return specs.filter(({ kind }) => kind === 'fenced').map(({ name }) => `redisson_lock_token:{${name}}`)
}

/** Returns the IDs of a lock's holders from a reply of `SNAPSHOT_SCRIPT`. Expired readers are left out. */
function holderFieldsIn(reply: Value): string[] {
  return parseSnapshot(reply)
    .holders.filter(({ count }) => count > 0)
    .map(({ field }) => field)
}

function removedItems(itemsBefore: readonly string[], itemsAfter: readonly string[]): string[] {
  return itemsBefore.filter((item) => !itemsAfter.includes(item))
}

/**
 * Returns the readers of a read/write lock that an eviction removed. Each read hold has its own expiry key,
 * so a reader counts as removed if one of its expiry keys is in `removedKeys`.
 */
function evictedReadersOf({ name, kind }: LockSpec, removedKeys: readonly string[]): string[] {
  if (kind !== 'read-write') return []
  const keyPrefix = `{${name}}:`
  const holdKeys = removedKeys.filter((key) => key.startsWith(keyPrefix))
  return holdKeys.map((key) => key.slice(keyPrefix.length).replace(/:rwlock_timeout:\d+$/, ''))
}
