import type { QueueSnapshot } from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { parseQueue } from './layout.js'

interface Listing {
  readonly snapshot: Promise<QueueSnapshot>
  /** For all who ask while this one is under way: it may have left before what they have written. */
  next: Promise<QueueSnapshot> | undefined
}

/** Lists of lines, which are as long as the lines are: many callers of this process at a time share one. */
export class SharedListings {
  readonly #session: Session
  readonly #inFlight = new Map<string, Listing>()

  constructor(session: Session) {
    this.#session = session
  }

  /** All that is there when this is called, or later. */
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
