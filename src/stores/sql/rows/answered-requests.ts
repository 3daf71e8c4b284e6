import { RequestRecords } from '../../../engine/model/request-records.js'
import type { KeyState } from '../../../engine/model/state.js'

/** What an operation says that names a request. */
interface Requested {
  readonly name: string
  readonly request: string
}

/** Requests without an answer are remembered for so long: as long as their notes. */
const KEPT_MS = 60_000
const MOST_NAMES = 1_000

/**
 * A number without owners keeps a note of each request, by which a second copy of it is known. In a row every note is written again
 * with each change, so those are left out that nobody needs any more: the request was sent once, and its answer has come.
 */
export class AnsweredRequests {
  /** By name. */
  readonly #answered = new Map<string, Set<string>>()
  /** Without an answer so far, and since when: another copy may be sent, or on its way. */
  readonly #open = new Map<string, number>()

  /** A request is about to be sent. Returns what to call when its answer has come. */
  begin({ name, request }: Requested, nowMs: number): () => void {
    const isCopy = this.#open.has(request)
    for (const [other, atMs] of this.#open) {
      if (atMs > nowMs - KEPT_MS) break
      this.#open.delete(other)
    }
    this.#open.set(request, nowMs)
    // Of names that are never written again: their notes end by themselves.
    if (this.#answered.size > MOST_NAMES) this.#answered.clear()
    // What ends a request has its name, and a note of its own.
    this.#answered.get(name)?.delete(request)
    return () => {
      if (isCopy) return
      this.#open.delete(request)
      this.#answered.set(name, (this.#answered.get(name) ?? new Set()).add(request))
    }
  }

  /** The state without the notes of answered requests. */
  tidied(name: string, state: KeyState): KeyState {
    const answered = this.#answered.get(name)
    if (answered === undefined || state.requests === undefined) return state
    const left = [...state.requests].filter(([request]) => !answered.has(request))
    return {
      ...state,
      requests: left.reduce((notes, [request, note]) => notes.with(request, note), new RequestRecords()),
    }
  }

  /** A tidied state was written. */
  forget(name: string): void {
    this.#answered.delete(name)
  }
}
