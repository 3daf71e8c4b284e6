import { RequestRecords } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type KeyState } from '../../../engine/model/state.js'

/**
 * What a counter counts: a latch's remaining count, or a semaphore's permits. The value is also used as the
 * name of the counter's znode.
 */
export type CounterKind = 'latch' | 'permits'

/** A counter as read from ZooKeeper, with the version needed to update it. */
export interface StoredCounter {
  /** The counter's stored JSON, or undefined if the counter's znode does not exist. */
  readonly json: string | undefined
  /**
   * The version of the counter's parent znode, or -1 if the parent does not exist. A write of the counter
   * succeeds only if this version is unchanged.
   */
  readonly version: number
  /** True if the parent znode has children that do not belong to this kind of counter. */
  readonly hasUnrelatedData: boolean
  /**
   * True if the parent znode has a child named `locks`, which holds a semaphore's queue of waiters. The queue
   * may be empty.
   */
  readonly hasQueue: boolean
}

/** A conditional write of a counter. An undefined `json` deletes the node. */
export interface CounterWrite {
  readonly json: string | undefined
  /** If false, the node is ephemeral and ends with the writer's session. */
  readonly persistent: boolean
  readonly previous: StoredCounter
}

/** Reads counters, and writes them with compare-and-set. */
export interface CounterStore {
  /** Reads a counter. If it exists, `onChange` is called once, when it changes or is deleted. */
  read(name: string, kind: CounterKind, onChange?: () => void): Promise<StoredCounter>
  /**
   * Writes a counter with compare-and-set. Returns false if the caller must read the counter again and retry,
   * usually because another client has changed it.
   */
  write(name: string, kind: CounterKind, write: CounterWrite): Promise<boolean>
}

/**
 * The JSON stored in a counter's znode. `requests` records the recently applied requests, so that a retry is
 * not applied twice. `round` identifies the current use of a latch, from being set until reaching zero. Times
 * are epoch milliseconds.
 */
interface CounterJson {
  readonly count?: number
  readonly until?: number
  readonly requests?: readonly (readonly [request: string, note: string, endMs: number])[]
  readonly round?: readonly [id: string | null, undone: number, endMs: number]
}

const UNRELATED_DATA_STATE: KeyState = { ...FREE, value: { kind: 'unrelated', hash: false } }

/** Converts a counter as stored in ZooKeeper to its in-memory state. */
export function decodeCounter({ json, hasUnrelatedData }: StoredCounter): KeyState {
  if (hasUnrelatedData) return UNRELATED_DATA_STATE
  if (json === undefined) return FREE
  const { count, until, requests = [], round } = JSON.parse(json) as CounterJson
  const records = requests.reduce(
    (recordsSoFar, [request, note, endMs]) => recordsSoFar.with(request, { note, endMs }),
    new RequestRecords(),
  )
  return {
    value: count === undefined ? undefined : { kind: 'count', count },
    expiresAtMs: until ?? Infinity,
    tombstones: new Map(),
    requests: records,
    ...(round === undefined
      ? {}
      : { round: { id: round[0] ?? undefined, undone: round[1], endMs: round[2] } }),
  }
}

/** Converts a counter's in-memory state to JSON. Returns undefined if there is nothing to store. */
export function encodeCounter(state: KeyState): string | undefined {
  if (isEmpty(state)) return undefined
  const { value, expiresAtMs, requests = new RequestRecords(), round } = state
  const stored: CounterJson = {
    ...(value?.kind === 'count' ? { count: value.count } : {}),
    ...(expiresAtMs === Infinity ? {} : { until: expiresAtMs }),
    requests: Array.from(requests, ([request, { note, endMs }]) => [request, note, endMs] as const),
    ...(round === undefined ? {} : { round: [round.id ?? null, round.undone, round.endMs] as const }),
  }
  return JSON.stringify(stored)
}
