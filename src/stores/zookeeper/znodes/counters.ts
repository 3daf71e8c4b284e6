import { ZooKeeperError, type ZooKeeperErrorCode } from '../clients/errors.ts'
import type { MultiOp } from '../clients/session.ts'
import type { ClientSession } from '../clients/client-session.ts'
import type { EphemeralBudget, PathAllocation } from './ephemeral-budget.ts'
import { toEngineError, ignoreCodes } from './errors.ts'
import { encodeName } from './layout.ts'

const NO_DATA = Buffer.alloc(0)
/** The errors which mean that another client wrote first. */
const CONFLICT_CODES: ReadonlySet<ZooKeeperErrorCode> = new Set<ZooKeeperErrorCode>([
  'NoNode',
  'NodeExists',
  'BadVersion',
])
/**
 * For each kind of counter, the names of the sibling nodes that may exist next to it. Any other sibling
 * counts as unrelated data.
 */
const ALLOWED_SIBLING_NODES: Readonly<Record<CounterKind, readonly string[]>> = {
  latch: [],
  permits: ['leases', 'locks'],
}

/**
 * What a counter counts: a latch's remaining count, or a semaphore's permits. The value is also used as the
 * name of the counter's znode.
 */
export type CounterKind = 'latch' | 'permits'

/** A counter as read from ZooKeeper, with the version needed to update it. */
export interface StoredCounter {
  /** The counter's stored JSON, or undefined if the counter's znode does not exist. */
  readonly json: string | undefined
  /**
   * The version of the counter's parent znode, or -1 if the parent does not exist. A write of the counter
   * succeeds only if this version is unchanged.
   */
  readonly version: number
  /** True if the parent znode has children that do not belong to this kind of counter. */
  readonly hasUnrelatedData: boolean
  /**
   * True if the parent znode has a child named `locks`, which holds a semaphore's queue of waiters. The queue
   * may be empty.
   */
  readonly hasQueue: boolean
}

/** A conditional write of a counter. An undefined `json` deletes the node. */
interface CounterWrite {
  readonly json: string | undefined
  /** If false, the node is ephemeral and ends with the writer's session. */
  readonly persistent: boolean
  readonly previous: StoredCounter
}

/**
 * Stores the counter of a latch or semaphore in a child node of its znode. Each write deletes and recreates
 * the child, which resets the child's version. Concurrent writes are therefore detected through the version
 * of the parent znode, which each write checks and increments.
 */
export class CounterZnodes {
  readonly #session: ClientSession
  readonly #createParent: (path: string) => Promise<void>
  readonly #ephemeralBudget: EphemeralBudget
  /**
   * The ephemeral counter nodes that this session may have created, by path. Each write replaces the map's
   * value with a new object. `#freeAllocation` compares these objects to detect that a node was rewritten.
   */
  readonly #ephemeralNodes = new Map<string, { readonly allocation: PathAllocation }>()

  constructor(
    session: ClientSession,
    createParent: (path: string) => Promise<void>,
    budget: EphemeralBudget,
  ) {
    this.#ephemeralBudget = budget
    this.#session = session
    this.#createParent = createParent
  }

  /** Reads a counter. If it exists, `onChange` is called once, when it changes or is deleted. */
  async read(name: string, kind: CounterKind, onChange?: () => void): Promise<StoredCounter> {
    const path = `/${encodeName(name)}`
    const trackedNode = this.#ephemeralNodes.get(`${path}/${kind}`)
    // Read the parent's version before the counter. If another client writes between the two reads, our next
    // write then fails its version check.
    const [, parent, counter] = await Promise.all([
      // A lagging follower could show an open latch or an old total, and no later write would detect this.
      ignoreCodes('NoNode', this.#session.sync('/')),
      ignoreCodes('NoNode', this.#session.children(path)),
      ignoreCodes('NoNode', this.#session.getData(`${path}/${kind}`, onChange)),
    ])
    if (counter?.stat.ephemeralOwner !== this.#session.id)
      this.#freeAllocation(`${path}/${kind}`, trackedNode)
    const hasUnrelatedData =
      parent?.names.some((child) => child !== kind && !ALLOWED_SIBLING_NODES[kind].includes(child)) ?? false
    const hasQueue = parent?.names.includes('locks') ?? false
    return {
      json: counter?.data.toString(),
      version: parent?.stat.version ?? -1,
      hasUnrelatedData,
      hasQueue,
    }
  }

  /**
   * Writes a counter with compare-and-set. Returns false if the caller must read the counter again and retry,
   * usually because another client has changed it.
   */
  async write(
    name: string,
    kind: CounterKind,
    { json, persistent, previous }: CounterWrite,
  ): Promise<boolean> {
    const parentPath = `/${encodeName(name)}`
    if (previous.version < 0) {
      await this.#createParent(parentPath)
      return false
    }
    const path = `${parentPath}/${kind}`
    const mode = persistent ? 'persistent' : 'ephemeral'
    // Delete and recreate the node, since it may have to change between persistent and ephemeral.
    const ops: MultiOp[] = [{ op: 'setData', path: parentPath, data: NO_DATA, version: previous.version }]
    if (previous.json !== undefined) ops.push({ op: 'delete', path })
    if (json !== undefined) ops.push({ op: 'create', path, data: Buffer.from(json), mode })
    const trackedNode = this.#ephemeralNodes.get(path)
    const isEphemeral = json !== undefined && !persistent
    if (isEphemeral)
      this.#ephemeralNodes.set(path, {
        allocation: trackedNode?.allocation ?? this.#ephemeralBudget.allocate(path),
      })
    try {
      await this.#session.multi(ops)
      if (!isEphemeral) this.#freeAllocation(path, trackedNode)
      return true
    } catch (error) {
      if (error instanceof ZooKeeperError && CONFLICT_CODES.has(error.code)) return false
      throw toEngineError(error)
    }
  }

  /**
   * Stops counting a node against `maxEphemeralBytes`, because this session no longer owns it. Does nothing
   * if a newer write may have recreated the node.
   */
  #freeAllocation(path: string, trackedNode: { readonly allocation: PathAllocation } | undefined): void {
    if (trackedNode === undefined || this.#ephemeralNodes.get(path) !== trackedNode) return
    trackedNode.allocation.free()
    this.#ephemeralNodes.delete(path)
  }
}
