import type { WatchEvent, Watcher } from './session.ts'
import { SetMap } from '../../../util/set-map.ts'

/** Whether a watch covers a znode's data or its list of children. */
export type WatchType = 'data' | 'children'

/** Maps ZooKeeper's event types to the watches that they fire. Locks need no other event types. */
const WATCHES_BY_EVENT_TYPE: Readonly<
  Record<number, { readonly event: WatchEvent; readonly types: readonly WatchType[] }>
> = {
  2: { event: 'deleted', types: ['data', 'children'] },
  3: { event: 'changed', types: ['data'] },
  4: { event: 'children', types: ['children'] },
}

/** The session's watchers, by server path. Like a watch on the server, each fires once and is then removed. */
export class Watches {
  readonly #watchers = { data: new SetMap<string, Watcher>(), children: new SetMap<string, Watcher>() }
  #ended = false

  add(type: WatchType, path: string, watcher: Watcher): void {
    if (this.#ended) watcher('ended')
    else this.#watchers[type].add(path, watcher)
  }

  remove(path: string, watcher: Watcher): void {
    for (const watchers of Object.values(this.#watchers)) watchers.delete(path, watcher)
  }

  /** Fires the watchers that match an event from the server. */
  dispatch(eventType: number, path: string): void {
    const eventMapping = WATCHES_BY_EVENT_TYPE[eventType]
    if (eventMapping === undefined) return
    for (const type of eventMapping.types)
      for (const watcher of this.#watchers[type].take(path)) watcher(eventMapping.event)
  }

  /** Fires all watchers with `ended`. A watcher that is added later fires at once. */
  end(): void {
    this.#ended = true
    for (const watchers of Object.values(this.#watchers)) {
      const pendingWatchers = watchers.values()
      watchers.clear()
      for (const watcher of pendingWatchers) watcher('ended')
    }
  }

  /**
   * Splits the watched paths into batches of at most `maxLength` characters. A longer path gets a batch of
   * its own.
   */
  *batches(maxLength: number): Iterable<Readonly<Record<WatchType, readonly string[]>>> {
    let batch = { data: [] as string[], children: [] as string[] }
    let batchCharCount = 0
    for (const type of ['data', 'children'] as const)
      for (const path of this.#watchers[type].keys()) {
        if (batchCharCount > 0 && batchCharCount + path.length > maxLength) {
          yield batch
          batch = { data: [], children: [] }
          batchCharCount = 0
        }
        batch[type].push(path)
        batchCharCount += path.length
      }
    if (batchCharCount > 0) yield batch
  }
}
