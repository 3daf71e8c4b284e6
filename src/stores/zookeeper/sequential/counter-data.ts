import { Notes } from '../../../engine/model/request-records.js'
import { FREE, isEmpty, type KeyState } from '../../../engine/model/state.js'

/** What a text under a name is about. Each kind has one place beside those of lines, so that nobody takes it for a lock. */
export type TextKind = 'latch' | 'permits'

/** A text as it was read. */
export interface StoredText {
  /** The stored text; undefined if there is none. */
  readonly text: string | undefined
  /** The version that was read. A write succeeds only with the latest version. */
  readonly version: number
  /** Something else is under the name. */
  readonly strange: boolean
  /** The name has a queue for permits, which may be empty. */
  readonly hasQueue: boolean
}

/** What is to stand there; undefined: nothing. */
export interface NewText {
  readonly text: string | undefined
  /** False: it may go with the session of its writer. */
  readonly lasting: boolean
  readonly before: StoredText
}

/** Texts that are read and written as a whole, and only over what was read. */
export interface TextStore {
  /** `onChange` is called once when a text that is there changes or ends. */
  read(name: string, kind: TextKind, onChange?: () => void): Promise<StoredText>
  /** False: somebody else was faster, and nothing was written. */
  write(name: string, kind: TextKind, wanted: NewText): Promise<boolean>
}

/** A number, what is known of requests to it, and its round, in epoch milliseconds. */
interface Doc {
  readonly count?: number
  readonly until?: number
  readonly requests?: readonly (readonly [request: string, note: string, endMs: number])[]
  readonly round?: readonly [id: string | null, undone: number, endMs: number]
}

const FOREIGN: KeyState = { ...FREE, value: { kind: 'foreign', hash: false } }

/** The state that a text says. */
export function stateIn({ text, strange }: StoredText): KeyState {
  if (strange) return FOREIGN
  if (text === undefined) return FREE
  const { count, until, requests = [], round } = JSON.parse(text) as Doc
  const notes = requests.reduce(
    (all, [request, note, endMs]) => all.with(request, { note, endMs }),
    new Notes(),
  )
  return {
    value: count === undefined ? undefined : { kind: 'count', count },
    expiresAtMs: until ?? Infinity,
    tombstones: new Map(),
    requests: notes,
    ...(round === undefined
      ? {}
      : { round: { id: round[0] ?? undefined, undone: round[1], endMs: round[2] } }),
  }
}

/** The text for a state; undefined: none is needed. */
export function textOf(state: KeyState): string | undefined {
  if (isEmpty(state)) return undefined
  const { value, expiresAtMs, requests = new Notes(), round } = state
  const doc: Doc = {
    ...(value?.kind === 'count' ? { count: value.count } : {}),
    ...(expiresAtMs === Infinity ? {} : { until: expiresAtMs }),
    requests: Array.from(requests, ([request, { note, endMs }]) => [request, note, endMs] as const),
    ...(round === undefined ? {} : { round: [round.id ?? null, round.undone, round.endMs] as const }),
  }
  return JSON.stringify(doc)
}
