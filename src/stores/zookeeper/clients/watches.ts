import type { WatchEvent, Watcher } from './session.js'

/** What is watched of a node: its data, or which children it has. */
export type WatchType = 'data' | 'children'

/** The numbers of the events, and whom they concern. Others have nothing to say to locks. */
const EVENTS: Readonly<Record<number, { readonly event: WatchEvent; readonly types: readonly WatchType[] }>> =
  {
    2: { event: 'deleted', types: ['data', 'children'] },
    3: { event: 'changed', types: ['data'] },
    4: { event: 'children', types: ['children'] },
  }

/** Who watches what. A server tells once and forgets, so does this. Paths are those on the server. */
export class Watches {
  readonly #watchers = { data: new Map<string, Set<Watcher>>(), children: new Map<string, Set<Watcher>>() }
  #ended = false

  add(type: WatchType, path: string, watcher: Watcher): void {
    const existing = this.#watchers[type].get(path)
    if (this.#ended) watcher('ended')
    else if (existing === undefined) this.#watchers[type].set(path, new Set([watcher]))
    else existing.add(watcher)
  }

  remove(path: string, watcher: Watcher): void {
    for (const watchers of Object.values(this.#watchers)) {
      const existing = watchers.get(path)
      if (existing?.delete(watcher) && existing.size === 0) watchers.delete(path)
    }
  }

  /** Tells what a server has told. */
  dispatch(eventType: number, path: string): void {
    const known = EVENTS[eventType]
    if (known === undefined) return
    for (const type of known.types) {
      const fired = this.#watchers[type].get(path) ?? []
      this.#watchers[type].delete(path)
      for (const watcher of fired) watcher(known.event)
    }
  }

  /** Tells everybody that nothing more will come. */
  end(): void {
    this.#ended = true
    for (const watchers of Object.values(this.#watchers)) {
      const fired = [...watchers.values()]
      watchers.clear()
      for (const watcher of fired.flatMap((existing) => [...existing])) watcher('ended')
    }
  }

  /** All that is watched, in portions whose paths have no more than so many letters together, or one path each. */
  *batches(maxLength: number): Iterable<Readonly<Record<WatchType, readonly string[]>>> {
    let batch = { data: [] as string[], children: [] as string[] }
    let size = 0
    for (const type of ['data', 'children'] as const)
      for (const path of this.#watchers[type].keys()) {
        if (size > 0 && size + path.length > maxLength) {
          yield batch
          batch = { data: [], children: [] }
          size = 0
        }
        batch[type].push(path)
        size += path.length
      }
    if (size > 0) yield batch
  }
}
