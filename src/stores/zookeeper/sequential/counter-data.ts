import { Notes } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type KeyState } from '../../../engine/model/state.js'

/** What a text under a name is about. Each kind has one place beside those of lines, so that nobody takes it for a lock. */
export type CounterKind = 'latch' | 'permits'

/** A text as it was read. */
export interface StoredCounter {
  /** The stored text; undefined if there is none. */
  readonly json: string | undefined
  /** The version that was read. A write succeeds only with the latest version. */
  readonly version: number
  /** Something else is under the name. */
  readonly hasUnrelatedData: boolean
  /** The name has a queue for permits, which may be empty. */
  readonly hasQueue: boolean
}

/** What is to stand there; undefined: nothing. */
export interface CounterWrite {
  readonly json: string | undefined
  /** False: it may go with the session of its writer. */
  readonly persistent: boolean
  readonly previous: StoredCounter
}

/** Texts that are read and written as a whole, and only over what was read. */
export interface CounterStore {
  /** `onChange` is called once when a text that is there changes or ends. */
  read(name: string, kind: CounterKind, onChange?: () => void): Promise<StoredCounter>
  /** False: somebody else was faster, and nothing was written. */
  write(name: string, kind: CounterKind, write: CounterWrite): Promise<boolean>
}

/** A number, what is known of requests to it, and its round, in epoch milliseconds. */
interface CounterJson {
  readonly count?: number
  readonly until?: number
  readonly requests?: readonly (readonly [request: string, note: string, endMs: number])[]
  readonly round?: readonly [id: string | null, undone: number, endMs: number]
}

const FOREIGN: KeyState = { ...FREE, value: { kind: 'foreign', hash: false } }

/** The state that a text says. */
export function decodeCounter({ json, hasUnrelatedData }: StoredCounter): KeyState {
  if (hasUnrelatedData) return FOREIGN
  if (json === undefined) return FREE
  const { count, until, requests = [], round } = JSON.parse(json) as CounterJson
  const records = requests.reduce(
    (all, [request, note, endMs]) => all.with(request, { note, endMs }),
    new Notes(),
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

/** The text for a state; undefined: none is needed. */
export function encodeCounter(state: KeyState): string | undefined {
  if (isEmpty(state)) return undefined
  const { value, expiresAtMs, requests = new Notes(), round } = state
  const stored: CounterJson = {
    ...(value?.kind === 'count' ? { count: value.count } : {}),
    ...(expiresAtMs === Infinity ? {} : { until: expiresAtMs }),
    requests: Array.from(requests, ([request, { note, endMs }]) => [request, note, endMs] as const),
    ...(round === undefined ? {} : { round: [round.id ?? null, round.undone, round.endMs] as const }),
  }
  return JSON.stringify(stored)
}
