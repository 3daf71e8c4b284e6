import type { ClientSession } from '../clients/client-session.ts'
import { parseQueue } from './layout.ts'
import type { QueueSnapshot } from './types.ts'

interface InFlightListing {
  readonly snapshot: Promise<QueueSnapshot>
  /**
   * The `getChildren` request that is sent after the current one. All callers that arrive during the current
   * request share it. They cannot share the current request, because its result may not include their latest
   * writes.
   */
  next: Promise<QueueSnapshot> | undefined
}

/**
 * Lets concurrent callers share one `getChildren` request for a queue. This saves bandwidth, because each
 * reply lists the whole queue.
 */
export class SharedListings {
  readonly #session: ClientSession
  readonly #inFlightByPath = new Map<string, InFlightListing>()

  constructor(session: ClientSession) {
    this.#session = session
  }

  /**
   * Lists the nodes of a queue. The request is always sent after this call starts, so the result includes the
   * caller's earlier writes.
   */
  list(path: string): Promise<QueueSnapshot> {
    const listing = this.#inFlightByPath.get(path)
    if (listing === undefined) return this.#sendRequest(path)
    const sendRequest = (): Promise<QueueSnapshot> => this.#sendRequest(path)
    return (listing.next ??= listing.snapshot.then(sendRequest, sendRequest))
  }

  #sendRequest(path: string): Promise<QueueSnapshot> {
    const snapshot = this.#session.children(path).then((children) => parseQueue(path, children))
    const listing: InFlightListing = { snapshot, next: undefined }
    this.#inFlightByPath.set(path, listing)
    const onSettled = (): void => {
      if (listing.next === undefined) this.#inFlightByPath.delete(path)
    }
    snapshot.then(onSettled, onSettled)
    return snapshot
  }
}
