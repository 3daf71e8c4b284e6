import { EngineError, type Delivery } from '../../../engine/engine.ts'
import type {
  Handlers,
  KeySnapshot,
  WatchWrongTypeReply,
  WatchNotificationsReply,
  WatchOperation,
} from '../../../engine/operations.ts'
import { watchCheckpointsKey } from '../names.ts'
import * as scripts from '../scripts.ts'
import type { ScriptRunner } from './script-runner.ts'

/** The snapshot script stops after reading this many bytes, which takes the server a few milliseconds. */
const MAX_BYTES_PER_SNAPSHOT = 262_144
const KEYS_PER_SCAN = 500
const VALUES_PER_KEY = 6

/** The handlers for the operations that watch keys for changes. */
export const watchHandlers: Handlers<WatchOperation, [ScriptRunner, Delivery], true> = {
  'watch.notifications': async (_operation, runner) => ({
    coverage: parseNotificationFlags(await runner.readConfig('notify-keyspace-events')),
  }),
  'watch.snapshot': async ({ keys, exactBytes, wholeBytes, memos: memosByKey }, runner, delivery) => {
    const memos = keys.map((key) => memosByKey?.get(key) ?? '')
    const args = { keys, exactBytes, wholeBytes, budgetBytes: MAX_BYTES_PER_SNAPSHOT, memos }
    const reply = await runner.send(scripts.watchSnapshot, args, delivery)
    return { snapshots: 'values' in reply ? parseSnapshots(reply.values) : throwUnexpectedWrongType() }
  },
  'watch.scan': async ({ pattern, cursor }, runner, delivery) => {
    if (cursor === '0') await runner.topology.checkScan()
    const reply = await runner.send(scripts.watchScan, { pattern, cursor, count: KEYS_PER_SCAN }, delivery)
    return reply.outcome === 'scanned' ? reply : throwUnexpectedWrongType()
  },
  'watch.readCheckpoints': async ({ name }, runner, delivery) => {
    const reply = await runner.send(
      scripts.watchReadCheckpoints,
      { checkpoints: watchCheckpointsKey(name) },
      delivery,
    )
    return 'entries' in reply
      ? { outcome: 'read', checkpoints: parsePairs(reply.entries) }
      : wrongTypeReply(name)
  },
  'watch.writeCheckpoints': async ({ name, ttlMs, entries }, runner, delivery) => {
    const reply = await runner.send(
      scripts.watchWriteCheckpoints,
      { checkpoints: watchCheckpointsKey(name), ttlMs, entries },
      delivery,
    )
    return reply.outcome === 'marked' ? reply : wrongTypeReply(name)
  },
}

/**
 * Interprets `notify-keyspace-events`: `K` enables keyspace channels, and `A` enables all classes of events.
 */
function parseNotificationFlags(flags: string | undefined): WatchNotificationsReply['coverage'] {
  if (flags === undefined) return 'unknown'
  if (!flags.includes('K') || !/[Ag$lshzxetdmn]/.test(flags)) return 'none'
  return flags.includes('A') ? 'all' : 'some'
}

function parseSnapshots(values: readonly string[]): readonly KeySnapshot[] {
  const snapshots: KeySnapshot[] = []
  for (let i = 0; i + VALUES_PER_KEY <= values.length; i += VALUES_PER_KEY) {
    const [type = 'none', fingerprint = '', exact, ttl, memo = '', wholeHash = ''] = values.slice(
      i,
      i + VALUES_PER_KEY,
    )
    snapshots.push({
      type: type === 'none' ? undefined : type,
      fingerprint,
      exact: exact === '1',
      ttlMs: Number(ttl),
      ...(memo !== '' && { memo }),
      ...(wholeHash !== '' && { wholeHash }),
    })
  }
  return snapshots
}

function parsePairs(values: readonly string[]): ReadonlyMap<string, string> {
  const pairs = new Map<string, string>()
  for (let i = 0; i + 1 < values.length; i += 2) pairs.set(values[i] ?? '', values[i + 1] ?? '')
  return pairs
}

function wrongTypeReply(name: string): WatchWrongTypeReply {
  return { outcome: 'wrongType', key: watchCheckpointsKey(name) }
}

/**
 * Throws for a WRONGTYPE error, which should be impossible because the watch scripts check each key's type
 * first.
 */
function throwUnexpectedWrongType(): never {
  throw new EngineError('The server unexpectedly returned WRONGTYPE while reading the watched keys', {
    kind: 'refused',
    outcome: 'not-applied',
  })
}
