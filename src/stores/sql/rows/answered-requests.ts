import { RequestRecords } from '../../../engine/model/request-records.js'
import type { KeyState } from '../../../engine/model/state.js'

/** What an operation says that names a request. */
interface IdempotentRequest {
  readonly name: string
  readonly request: string
}

/** Requests without an answer are remembered for so long: as long as their notes. */
const UNANSWERED_RETENTION_MS = 60_000
const MAX_NAMES = 1_000

/**
 * A number without owners keeps a note of each request, by which a second copy of it is known. In a row every note is written again
 * with each change, so those are left out that nobody needs any more: the request was sent once, and its answer has come.
 */
export class AnsweredRequests {
  /** By name. */
  readonly #answered = new Map<string, Set<string>>()
  /** Without an answer so far, and since when: another copy may be sent, or on its way. */
  readonly #unanswered = new Map<string, number>()

  /** A request is about to be sent. Returns what to call when its answer has come. */
  begin({ name, request }: IdempotentRequest, nowMs: number): () => void {
    const isRetry = this.#unanswered.has(request)
    for (const [other, atMs] of this.#unanswered) {
      if (atMs > nowMs - UNANSWERED_RETENTION_MS) break
      this.#unanswered.delete(other)
    }
    this.#unanswered.set(request, nowMs)
    // Of names that are never written again: their notes end by themselves.
    if (this.#answered.size > MAX_NAMES) this.#answered.clear()
    // What ends a request has its name, and a note of its own.
    this.#answered.get(name)?.delete(request)
    return () => {
      if (isRetry) return
      this.#unanswered.delete(request)
      this.#answered.set(name, (this.#answered.get(name) ?? new Set()).add(request))
    }
  }

  /** The state without the notes of answered requests. */
  prune(name: string, state: KeyState): KeyState {
    const answered = this.#answered.get(name)
    if (answered === undefined || state.requests === undefined) return state
    const remaining = [...state.requests].filter(([request]) => !answered.has(request))
    return {
      ...state,
      requests: remaining.reduce(
        (records, [request, record]) => records.with(request, record),
        new RequestRecords(),
      ),
    }
  }

  /** A tidied state was written. */
  forget(name: string): void {
    this.#answered.delete(name)
  }
}
