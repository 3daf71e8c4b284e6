import { EngineError, newDelivery } from '../../engine/engine.ts'
import { formatIdentity } from '../../identity.ts'
import { inRootContext } from '../../util/root-context.ts'
import type { Commands } from '../commands/commands.ts'
import { parsePresence, type PresenceRecord } from '../targets/presence-record.ts'
import { isDetachedOwner } from '../targets/ticket.ts'

/** The maximum number of entries in each cache. */
const MAX_ENTRIES = 500
/** A cached presence record older than this is fetched again. */
const RECORD_MAX_AGE_MS = 1_000
/**
 * Matches the client ID at the start of a lock's owner ID, in both Holdfast's and Redisson's format. Permit
 * IDs contain no client ID.
 */
const CLIENT_ID_PREFIX = /^([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}):/

interface RecordLookup {
  readonly record: Promise<PresenceRecord | undefined>
  readonly startedAtMs: number
}

/**
 * Fetches and caches the presence records of lock holders, so that messages can name their processes. Records
 * are cached per process, not per lock.
 */
export class HolderInfoCache {
  readonly #commands: Commands
  readonly #lookups = new Map<string, RecordLookup>()
  /** The latest presence record of each client. */
  readonly #records = new Map<string, { readonly record: PresenceRecord; readonly receivedAtMs: number }>()
  /** When this process first saw each owner ID holding a lock. */
  readonly #firstSeenAtMs = new Map<string, number>()
  /** Whether the server has refused a lookup, typically because the user lacks permission. */
  #lookupWasRefused = false

  constructor(commands: Commands) {
    this.#commands = commands
  }

  /** Starts fetching the presence record of a holder that a local caller is waiting for. */
  prefetch(owner: string | undefined): void {
    const client = clientIdOf(owner)
    if (owner === undefined || client === undefined) return
    if (!this.#firstSeenAtMs.has(owner)) {
      evictOldestIfFull(this.#firstSeenAtMs)
      this.#firstSeenAtMs.set(owner, this.#commands.clock.now())
    }
    // Fetch the holder's presence record again if the cached copy does not list this owner. That copy may
    // have been published before the owner acquired the lock.
    const recordListsOwner = this.#records.get(client)?.record.holding.some((entry) => entry.owner === owner)
    if (recordListsOwner !== true) void this.#cachedLookup(client)
  }

  /** Describes the holder as far as known: `billing@host-3, pid 412, for at least 12 s`. */
  describe(owner: string): string | undefined {
    if (isDetachedOwner(owner)) return 'a detached lease that no process has adopted'
    const cachedRecord = this.#records.get(clientIdOf(owner) ?? '')
    if (cachedRecord === undefined) return undefined
    const { record, receivedAtMs } = cachedRecord
    const holdEntry = record.holding.find((entry) => entry.owner === owner)
    const nowMs = this.#commands.clock.now()
    // Compute how long the lock has been held without comparing the clocks of two machines, which may be
    // minutes apart. The result is a lower bound, because the presence record may already have been old when
    // it was fetched.
    const reportedHoldTimeMs =
      holdEntry === undefined ? 0 : record.at - holdEntry.since + nowMs - receivedAtMs
    const heldSeconds = Math.floor(
      Math.max(reportedHoldTimeMs, nowMs - (this.#firstSeenAtMs.get(owner) ?? nowMs)) / 1_000,
    )
    return `${formatIdentity(record.identity)}${heldSeconds > 0 ? `, for at least ${String(heldSeconds)} s` : ''}`
  }

  /**
   * Returns the presence record of an owner's process; undefined if it has none, as with Java clients. Never
   * rejects.
   */
  fetchRecord(owner: string): Promise<PresenceRecord | undefined> {
    const client = clientIdOf(owner)
    return client === undefined ? Promise.resolve(undefined) : this.#cachedLookup(client)
  }

  #cachedLookup(client: string): Promise<PresenceRecord | undefined> {
    const nowMs = this.#commands.clock.now()
    const lookup = this.#lookups.get(client)
    if (lookup !== undefined && nowMs - lookup.startedAtMs < RECORD_MAX_AGE_MS) return lookup.record
    // The cached promise keeps its async context.
    const record = inRootContext(() => this.#fetchFromStore(client))
    evictOldestIfFull(this.#lookups)
    this.#lookups.delete(client)
    this.#lookups.set(client, { record, startedAtMs: nowMs })
    return record
  }

  async #fetchFromStore(client: string): Promise<PresenceRecord | undefined> {
    if (this.#lookupWasRefused) return undefined
    const { clock, timeoutMs } = this.#commands
    const options = { deadlineMs: clock.now() + timeoutMs, keepAlive: false }
    try {
      const reply = await this.#commands.send({ op: 'presence.read', client }, newDelivery(), options)
      const record = reply.outcome === 'known' ? parsePresence(client, reply.record) : undefined
      if (record === undefined) return undefined
      evictOldestIfFull(this.#records)
      this.#records.set(client, { record, receivedAtMs: clock.now() })
      return record
    } catch (error) {
      // Presence records only add detail to messages, so errors are ignored. Stop fetching records once the
      // server denies access, because the server logs every denied command.
      this.#lookupWasRefused ||= error instanceof EngineError && error.kind === 'refused'
      return undefined
    }
  }
}

function clientIdOf(owner: string | undefined): string | undefined {
  return owner === undefined || isDetachedOwner(owner) ? undefined : CLIENT_ID_PREFIX.exec(owner)?.[1]
}

function evictOldestIfFull(map: Map<string, unknown>): void {
  if (map.size < MAX_ENTRIES) return
  const [oldestKey = ''] = map.keys()
  map.delete(oldestKey)
}
