import { isValidIdentityField, type Identity } from '../../identity.ts'

/** A lock that a process holds, or waits for. */
export interface PresenceEntry {
  /** The lock type, as in the `type` field of events. */
  readonly type: string
  /** The lock's name in the store, including any prefix. */
  readonly name: string
  /** The holder's owner ID or permit ID. Absent if the entry describes a waiting call. */
  readonly owner?: string
  /** When the hold or wait began, by the process's own clock: whole milliseconds since 1970. */
  readonly since: number
  /** The number of waiting calls, if more than one. `since` then refers to the oldest. */
  readonly count?: number
}

/**
 * The record that a process publishes about itself, so that other processes can identify holders and waiters.
 */
export interface PresenceRecord {
  readonly identity: Identity
  /** When the record was written, by the process's own clock: whole milliseconds since 1970. */
  readonly at: number
  /** Locks held for longer than a second, oldest first. */
  readonly holding: readonly PresenceEntry[]
  /** The locks for which the process has been waiting for more than a second, oldest first. */
  readonly waiting: readonly PresenceEntry[]
  /** How many holds and waits are omitted from the two lists because of their size limits. */
  readonly more: number
}

type PresenceInput = Omit<PresenceRecord, 'more'> & Partial<Pick<PresenceRecord, 'more'>>

/**
 * The maximum total length of the lock names and owner IDs in one list of a presence record. It allows about
 * twenty long names, or a hundred short ones.
 */
const MAX_LIST_CHARS = 8_000
/** The maximum number of entries in each list of a presence record, and of waiters listed for one lock. */
export const MAX_LIST_ENTRIES = 100
/** The maximum length of a valid presence record. This library never writes a longer one. */
const MAX_RECORD_CHARS = 65_536
const MAX_PID = 2 ** 31 - 1

/**
 * Serializes a presence record in the format of docs/design/protocol.md. `more` is the number of held or awaited
 * locks that the caller has already omitted from the lists.
 */
export function serializePresence({
  identity,
  at,
  holding,
  waiting,
  more: omittedCount = 0,
}: PresenceInput): string {
  const { host, pid, name, version, since } = identity
  const [holdingEntries, waitingEntries] = [truncateList(holding), truncateList(waiting)]
  const more = omittedCount + holding.length + waiting.length - holdingEntries.length - waitingEntries.length
  return JSON.stringify({
    host,
    pid,
    name,
    version,
    since,
    at,
    holding: holdingEntries,
    waiting: waitingEntries,
    more,
  })
}

function truncateList(entries: readonly PresenceEntry[]): readonly PresenceEntry[] {
  let charCount = 0
  const endIndex = entries.findIndex(({ name, owner = '' }, i) => {
    charCount += name.length + owner.length
    return i === MAX_LIST_ENTRIES || charCount > MAX_LIST_CHARS
  })
  return endIndex === -1 ? entries : entries.slice(0, endIndex)
}

/** Parses the presence record that a client published. Returns undefined if it is not valid. */
export function parsePresence(client: string, json: string): PresenceRecord | undefined {
  const value = json.length > MAX_RECORD_CHARS ? undefined : tryParseJson(json)
  if (typeof value !== 'object' || value === null) return undefined
  const { host, pid, name, version, since, at, holding, waiting, more } = value as JsonObject
  if (
    !isValidIdentityField(host, 'host') ||
    !isCount(pid) ||
    pid > MAX_PID ||
    !isCount(since) ||
    !isCount(at)
  )
    return undefined
  if (name !== undefined && !isValidIdentityField(name, 'name')) return undefined
  if (version !== undefined && !isValidIdentityField(version, 'version')) return undefined
  if (!isPresenceEntryList(holding) || !isPresenceEntryList(waiting) || !isCount(more)) return undefined
  return { identity: { client, host, pid, name, version, since }, at, holding, waiting, more }
}

type JsonObject = Readonly<Record<string, unknown>>

function tryParseJson(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch {
    return undefined
  }
}

function isPresenceEntryList(value: unknown): value is readonly PresenceEntry[] {
  return Array.isArray(value) && value.every(isPresenceEntry)
}

function isPresenceEntry(value: unknown): value is PresenceEntry {
  if (typeof value !== 'object' || value === null) return false
  const { type, name, owner, since, count = 0 } = value as JsonObject
  if (typeof type !== 'string' || !/^[A-Za-z]{1,32}$/.test(type)) return false
  if (typeof name !== 'string' || (owner !== undefined && typeof owner !== 'string')) return false
  return isCount(since) && isCount(count)
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
