/**
 * The memory store's handlers for the operations that `engine/model` does not implement: identifying the
 * server, storing presence records and watching keys.
 */
import { randomUUID } from 'node:crypto'
import { ttlOf, type KeyState } from '../../engine/model/state.ts'
import type {
  Handlers,
  KeySnapshot,
  PresenceOperation,
  ServerOperation,
  WatchOperation,
} from '../../engine/operations.ts'
import { globMatcher } from '../../util/glob.ts'
import type { MemoryStore } from './store.ts'

/**
 * The data that a store keeps besides its locks: its ID, a record for each `Holdfast` instance that uses it,
 * and the progress of each watch.
 */
interface Metadata {
  /** The store's unique id, which is generated on first use. */
  id: string | undefined
  /** The presence records, which describe the `Holdfast` instances that use the store, keyed by client id. */
  readonly presence: Map<string, { readonly record: string; readonly expiresAtMs: number }>
  /**
   * The checkpoints of each watch, by watch name. A checkpoint records the last change that the watch has
   * handled. Checkpoints need no TTL here, because the store is discarded when the process exits.
   */
  readonly checkpoints: Map<string, Map<string, string>>
}

const metadataByStore = new WeakMap<MemoryStore, Metadata>()

const MISSING_KEY: KeySnapshot = { type: undefined, fingerprint: '', exact: true, ttlMs: -2 }

/**
 * The handler that identifies a memory store. Each store has one id, so that a quorum can detect two members
 * that use the same store.
 */
export const serverHandlers: Handlers<ServerOperation, [MemoryStore], false> = {
  'server.identify': (_operation, store) => {
    const id = (metadataOf(store).id ??= randomUUID())
    return { runId: id, dataId: id }
  },
}

/** Keeps the presence records of the `Holdfast` instances that share a store. */
export const presenceHandlers: Handlers<PresenceOperation, [MemoryStore], false> = {
  'presence.write': ({ client, record, ttlMs }, store) => {
    const { presence } = metadataOf(store)
    const nowMs = store.clock.now()
    for (const [clientId, { expiresAtMs }] of presence) if (expiresAtMs <= nowMs) presence.delete(clientId)
    presence.set(client, { record, expiresAtMs: nowMs + ttlMs })
    return { outcome: 'written' }
  },
  'presence.read': ({ client }, store) => {
    const entry = metadataOf(store).presence.get(client)
    if (entry === undefined || entry.expiresAtMs <= store.clock.now()) return { outcome: 'unknown' }
    return { outcome: 'known', record: entry.record }
  },
  'presence.delete': ({ client }, store) => {
    metadataOf(store).presence.delete(client)
    return { outcome: 'deleted' }
  },
}

/** Implements watching. The only keys to watch in a memory store are those of its locks and synchronizers. */
export const watchHandlers: Handlers<WatchOperation, [MemoryStore], false> = {
  'watch.notifications': () => ({ coverage: 'all' }),
  'watch.snapshot': ({ keys }, store) => ({
    snapshots: keys.map((key) => snapshotOf(store.read(key), store.clock.now())),
  }),
  'watch.scan': ({ pattern }, store) => ({
    cursor: '0',
    keys: store.names().filter(globMatcher(pattern)),
  }),
  'watch.readCheckpoints': ({ name }, store) => ({
    outcome: 'read',
    checkpoints: new Map(metadataOf(store).checkpoints.get(name)),
  }),
  'watch.writeCheckpoints': ({ name, entries }, store) => {
    const { checkpoints } = metadataOf(store)
    const fields = checkpoints.get(name) ?? new Map<string, string>()
    for (let i = 0; i + 1 < entries.length; i += 2) {
      const [field = '', value = ''] = entries.slice(i, i + 2)
      if (value === '') fields.delete(field)
      else fields.set(field, value)
    }
    checkpoints.set(name, fields)
    return { outcome: 'marked' }
  },
}

/** Returns the client ids of all presence records in the store, including expired records. */
export function presenceClientIds(store: MemoryStore): readonly string[] {
  return [...metadataOf(store).presence.keys()]
}

function metadataOf(store: MemoryStore): Metadata {
  return metadataByStore.getOrInsertComputed(store, () => ({
    id: undefined,
    presence: new Map(),
    checkpoints: new Map(),
  }))
}

function snapshotOf(state: KeyState, nowMs: number): KeySnapshot {
  const { value } = state
  if (value === undefined) return MISSING_KEY
  return {
    type: redisTypeOf(value),
    fingerprint: JSON.stringify(value, replaceMapWithArray),
    exact: true,
    ttlMs: ttlOf(state, nowMs),
  }
}

/** Returns the type that the value would have in Redis. */
function redisTypeOf(value: NonNullable<KeyState['value']>): string {
  if (value.kind === 'unrelated') return value.hash ? 'hash' : 'list'
  return 'counts' in value ? 'hash' : 'string'
}

function replaceMapWithArray(_key: string, value: unknown): unknown {
  return value instanceof Map ? [...value] : value
}
