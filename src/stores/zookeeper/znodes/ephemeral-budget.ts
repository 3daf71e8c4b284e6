import { EngineError } from '../../../engine/engine.ts'

/**
 * The default limit on the total size of a session's ephemeral paths. It is just below ZooKeeper's default
 * `jute.maxbuffer` of 1 MiB, which leaves room for the node that describes this process.
 */
const DEFAULT_LIMIT_BYTES = 1_000_000
/** The size of the length prefix that ZooKeeper's transaction log stores before each path. */
const LENGTH_PREFIX_BYTES = 4

/**
 * The bytes that one node's path uses out of `maxEphemeralBytes`, which limits the total path length of a
 * session's ephemeral nodes.
 */
export interface PathAllocation {
  /**
   * Returns the path's bytes to the session's `maxEphemeralBytes` budget. Call this once the node is known
   * not to exist. Further calls do nothing.
   */
  free(): void
}

/**
 * Limits the total size of the paths of a session's ephemeral nodes. When a session ends, ZooKeeper writes
 * one transaction that lists all these paths. If that transaction is too large, the server cannot read it
 * back from its log, and can no longer restart or rejoin the quorum (ZOOKEEPER-4306).
 */
export class EphemeralBudget {
  readonly #root: string
  readonly #limitBytes: number
  #usedBytes = 0

  constructor(root: string, limitBytes: number = DEFAULT_LIMIT_BYTES) {
    this.#root = root
    this.#limitBytes = limitBytes
  }

  /**
   * Charges the path of a new ephemeral node to the budget.
   * @throws EngineError if it would exceed the limit
   */
  allocate(path: string): PathAllocation {
    let bytes = LENGTH_PREFIX_BYTES + Buffer.byteLength(this.#root + path)
    if (this.#usedBytes + bytes > this.#limitBytes)
      throw new EngineError(
        `The paths of this session's ephemeral nodes take ${String(this.#usedBytes)} bytes, and ${String(bytes)} more would exceed ` +
          `zookeeper.maxEphemeralBytes (${String(this.#limitBytes)}), which protects the ZooKeeper servers. ` +
          'Use fewer locks at once (waiting counts too), shorten their names, or spread them over several Holdfast instances',
        { kind: 'refused', outcome: 'not-applied' },
      )
    this.#usedBytes += bytes
    return {
      free: () => {
        this.#usedBytes -= bytes
        bytes = 0
      },
    }
  }
}
