import type { QueueSnapshot } from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { parseQueue } from './layout.js'

interface Listing {
  readonly snapshot: Promise<QueueSnapshot>
  /**
   * The next request, shared by all callers that arrive while one is in flight. They cannot use the request in flight,
   * because it may predate their writes.
   */
  next: Promise<QueueSnapshot> | undefined
}

/**
 * Lets concurrent callers share `getChildren` requests, because the reply grows with the length of the queue.
 */
export class SharedListings {
  readonly #session: Session
  readonly #inFlight = new Map<string, Listing>()

  constructor(session: Session) {
    this.#session = session
  }

  /** Lists a queue with a request that is sent no earlier than this call. */
  list(path: string): Promise<QueueSnapshot> {
    const listing = this.#inFlight.get(path)
    if (listing === undefined) return this.#start(path)
    const start = (): Promise<QueueSnapshot> => this.#start(path)
    return (listing.next ??= listing.snapshot.then(start, start))
  }

  #start(path: string): Promise<QueueSnapshot> {
    const snapshot = this.#session.children(path).then((children) => parseQueue(path, children))
    const listing: Listing = { snapshot, next: undefined }
    this.#inFlight.set(path, listing)
    const onSettled = (): void => {
      if (listing.next === undefined) this.#inFlight.delete(path)
    }
    snapshot.then(onSettled, onSettled)
    return snapshot
  }
}
