import type { WatchEvent, Watcher } from './session.js'

/** What is watched of a node: its data, or which children it has. */
export type Watched = 'data' | 'children'

/** The numbers of the events, and whom they concern. Others have nothing to say to locks. */
const EVENTS: Readonly<Record<number, { readonly event: WatchEvent; readonly for: readonly Watched[] }>> = {
  2: { event: 'deleted', for: ['data', 'children'] },
  3: { event: 'changed', for: ['data'] },
  4: { event: 'children', for: ['children'] },
}

/** Who watches what. A server tells once and forgets, so does this. Paths are those on the server. */
export class Watches {
  readonly #watchers = { data: new Map<string, Set<Watcher>>(), children: new Map<string, Set<Watcher>>() }
  #isOver = false

  add(what: Watched, path: string, watcher: Watcher): void {
    const there = this.#watchers[what].get(path)
    if (this.#isOver) watcher('over')
    else if (there === undefined) this.#watchers[what].set(path, new Set([watcher]))
    else there.add(watcher)
  }

  remove(path: string, watcher: Watcher): void {
    for (const watchers of Object.values(this.#watchers)) {
      const there = watchers.get(path)
      if (there?.delete(watcher) && there.size === 0) watchers.delete(path)
    }
  }

  /** Tells what a server has told. */
  tell(number: number, path: string): void {
    const known = EVENTS[number]
    if (known === undefined) return
    for (const what of known.for) {
      const told = this.#watchers[what].get(path) ?? []
      this.#watchers[what].delete(path)
      for (const watcher of told) watcher(known.event)
    }
  }

  /** Tells everybody that nothing more will come. */
  end(): void {
    this.#isOver = true
    for (const watchers of Object.values(this.#watchers)) {
      const told = [...watchers.values()]
      watchers.clear()
      for (const watcher of told.flatMap((there) => [...there])) watcher('over')
    }
  }

  /** All that is watched, in portions whose paths have no more than so many letters together, or one path each. */
  *portions(limit: number): Iterable<Readonly<Record<Watched, readonly string[]>>> {
    let portion = { data: [] as string[], children: [] as string[] }
    let size = 0
    for (const what of ['data', 'children'] as const)
      for (const path of this.#watchers[what].keys()) {
        if (size > 0 && size + path.length > limit) {
          yield portion
          portion = { data: [], children: [] }
          size = 0
        }
        portion[what].push(path)
        size += path.length
      }
    if (size > 0) yield portion
  }
}
