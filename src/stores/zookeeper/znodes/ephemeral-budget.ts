import { EngineError } from '../../../engine/engine.js'
import type { PathAllocation } from '../sequential/adapter.js'

/**
 * The default budget, just below the default `jute.maxbuffer` of 1 MiB. The difference leaves room for the presence
 * node.
 */
const DEFAULT_LIMIT_BYTES = 1_000_000
/** A transaction stores a length prefix before each path. */
const LENGTH_PREFIX_BYTES = 4

/**
 * Limits the size of a session's ephemeral paths. ZooKeeper ends a session with one transaction that lists them all. A server
 * writes an oversized transaction to its log but cannot read it back, so it neither restarts nor rejoins the quorum
 * (ZOOKEEPER-4306).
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
          'Hold and wait for fewer locks at once, shorten their names, or spread them over several Holdfast instances',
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
