import { RequestRecords } from '../../../engine/model/request-records.ts'
import type { KeyState } from '../../../engine/model/state.ts'
import { REQUEST_TTL_MS } from '../../../engine/operations/semaphore.ts'

/** An operation that carries a request id for deduplication. */
interface IdempotentRequest {
  readonly name: string
  readonly request: string
}

const MAX_NAMES = 1_000

/**
 * Tracks which idempotency records can be deleted early. To detect duplicate requests, a semaphore or latch
 * stores one record per request in its row. Many records make each write slow. If a request was sent only
 * once and its caller has received the reply, no duplicate can arrive, so its record is not needed.
 */
export class AnsweredRequests {
  /** For each semaphore or latch name, the ids of the requests whose callers have received a reply. */
  readonly #answeredIdsByName = new Map<string, Set<string>>()
  /** When each unanswered request was last sent. Such a request may be retried, or still be in flight. */
  readonly #unansweredSendTimes = new Map<string, number>()

  /** Registers a request that is about to be sent. Returns the function to call when its reply arrives. */
  begin({ name, request }: IdempotentRequest, nowMs: number): () => void {
    const isRetry = this.#unansweredSendTimes.has(request)
    for (const [requestId, sentAtMs] of this.#unansweredSendTimes) {
      if (sentAtMs > nowMs - REQUEST_TTL_MS) break
      this.#unansweredSendTimes.delete(requestId)
    }
    this.#unansweredSendTimes.set(request, nowMs)
    // Limit memory use by clearing the map. This is safe, because the stored idempotency records also expire.
    if (this.#answeredIdsByName.size > MAX_NAMES) this.#answeredIdsByName.clear()
    // If a caller times out or aborts, Holdfast undoes its request with a second request that has the same
    // id. Remove the id from the answered set, so that `prune` keeps the second request's idempotency record.
    this.#answeredIdsByName.get(name)?.delete(request)
    return () => {
      if (isRetry) return
      this.#unansweredSendTimes.delete(request)
      this.#answeredIdsByName.set(name, (this.#answeredIdsByName.get(name) ?? new Set()).add(request))
    }
  }

  /**
   * Returns a copy of `state` without the idempotency records of requests that have already received a reply.
   */
  prune(name: string, state: KeyState): KeyState {
    const answeredIds = this.#answeredIdsByName.get(name)
    if (answeredIds === undefined || state.requests === undefined) return state
    const remainingRecords = [...state.requests].filter(([request]) => !answeredIds.has(request))
    return {
      ...state,
      requests: remainingRecords.reduce(
        (records, [request, record]) => records.with(request, record),
        new RequestRecords(),
      ),
    }
  }

  /**
   * Clears the answered request ids of a semaphore or latch. Call this after the result of `prune` has been
   * written to the database.
   */
  forget(name: string): void {
    this.#answeredIdsByName.delete(name)
  }
}
