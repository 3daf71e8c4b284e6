import { RequestRecords } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type KeyState } from '../../../engine/model/state.js'

/** The kind of a counter. It is also the name of the counter's znode, a child of the object's znode. */
export type CounterKind = 'latch' | 'permits'

/** A counter as read from ZooKeeper, with the version needed to update it. */
export interface StoredCounter {
  /** Undefined if the counter has no node. */
  readonly json: string | undefined
  /** The version of the object's znode, or -1 if that is missing. A write succeeds only if it is unchanged. */
  readonly version: number
  /** True if the name has children that do not belong to this kind of object. */
  readonly hasUnrelatedData: boolean
  /** True if the name has a `locks` child, the semaphore's queue, even an empty one. */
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
   * Writes a counter. Returns false if nothing was written and the caller must read it again, usually after a conflict.
   */
  write(name: string, kind: CounterKind, write: CounterWrite): Promise<boolean>
}

/**
 * The stored format: the value, its expiry, the idempotency records and a latch's round. Times are epoch
 * milliseconds.
 */
interface CounterJson {
  readonly count?: number
  readonly until?: number
  readonly requests?: readonly (readonly [request: string, note: string, endMs: number])[]
  readonly round?: readonly [id: string | null, undone: number, endMs: number]
}

const UNRELATED_DATA_STATE: KeyState = { ...FREE, value: { kind: 'foreign', hash: false } }

/** Converts a stored counter to the model's state. */
export function decodeCounter({ json, hasUnrelatedData }: StoredCounter): KeyState {
  if (hasUnrelatedData) return UNRELATED_DATA_STATE
  if (json === undefined) return FREE
  const { count, until, requests = [], round } = JSON.parse(json) as CounterJson
  const records = requests.reduce(
    (collected, [request, note, endMs]) => collected.with(request, { note, endMs }),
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

/** Converts the model's state to JSON. Returns undefined if there is nothing to store. */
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
