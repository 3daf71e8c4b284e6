/** ZooKeeper stores no expiry. A node ends with its session, or when a timer in its holder's process deletes it. */
import type { LocalQueueEntry } from '../../../src/stores/zookeeper/sequential/local-entry.ts'
import { encodeName } from '../../../src/stores/zookeeper/znodes/layout.ts'
import type { SimulatedZooKeeper } from '../stores/zookeeper.ts'
import { WRITER_SUFFIX, type Expiries } from './expiries.ts'
import type { Library } from './library.ts'

/** The default of an address. The library's own paths are relative to it. */
const ROOT = '/holdfast'

export class NodeExpiries {
  readonly #server: SimulatedZooKeeper
  /** The holders' own records of their nodes, by path. Each has its node's timer. */
  readonly #entries = new Map<string, LocalQueueEntry>()

  constructor(server: SimulatedZooKeeper) {
    this.#server = server
  }

  /** Collects the entries of one copy of the library. They are private, so this wraps the method that grants one. */
  follow({ loadedQueueEntry }: Library): void {
    const prototype = loadedQueueEntry?.()?.prototype
    if (prototype === undefined) return
    const markHeld = Reflect.get(prototype, 'markHeld')
    const entries = this.#entries
    prototype.markHeld = function (expiresAtMs) {
      if (this.node !== undefined) entries.set(ROOT + this.node.path, this)
      markHeld.call(this, expiresAtMs)
    }
  }

  of(name: string): Expiries {
    const { tree, sessions, process } = this.#server
    const parent = `${ROOT}/${encodeName(name)}`
    // A semaphore keeps its permits one level down.
    const queue = tree.nodes.get(`${parent}/leases`) ?? tree.nodes.get(parent)
    const expiries = new Map<string, number>()
    for (const path of queue?.children ?? []) {
      const node = tree.nodes.get(path)
      const session = node && sessions.get(node.owner)
      if (node === undefined || session === undefined) continue
      const entry = this.#entries.get(path)
      const timerMs = entry?.isDiscarded === true ? 0 : (entry?.expiresAtMs ?? Infinity)
      const endMs = Math.min(session.expiresMs, timerMs / session.client.clockRate)
      // A node's data starts with its owner, and a writer's name has Curator's mark.
      const owner = `${String(node.data).split(' ')[0]}${path.includes('__WRIT__') ? WRITER_SUFFIX : ''}`
      expiries.set(owner, Math.max(process.simulation.startWallMs + endMs, expiries.get(owner) ?? 0))
    }
    return expiries
  }
}
