import { EngineError } from '../../../engine/engine.js'
import type { Reservation } from '../sequential/adapter.js'

/** Just below the default `jute.maxbuffer` of 1 MiB. The rest is room for the process's presence node. */
const DEFAULT_BYTES = 1_000_000
/** A transaction stores each path after its length. */
const LENGTH_BYTES = 4

/**
 * Limits the size of a session's ephemeral paths. ZooKeeper ends a session with one transaction that lists them all. A server
 * writes an oversized transaction to its log but cannot read it back, so it neither restarts nor rejoins the quorum
 * (ZOOKEEPER-4306).
 */
export class EphemeralBudget {
  readonly #root: string
  readonly #limit: number
  #used = 0

  constructor(root: string, limit: number = DEFAULT_BYTES) {
    this.#root = root
    this.#limit = limit
  }

  /** Reserves room for a node that is about to be created. @throws EngineError if there is none */
  reserve(path: string): Reservation {
    let bytes = LENGTH_BYTES + Buffer.byteLength(this.#root + path)
    if (this.#used + bytes > this.#limit)
      throw new EngineError(
        `The paths of this session's ephemeral nodes take ${String(this.#used)} bytes, and ${String(bytes)} more would exceed ` +
          `zookeeper.maxEphemeralBytes (${String(this.#limit)}), which protects the ZooKeeper servers. ` +
          'Hold and wait for fewer locks at once, shorten their names, or spread them over several Holdfast instances',
        { kind: 'refused', outcome: 'not-applied' },
      )
    this.#used += bytes
    return {
      free: () => {
        this.#used -= bytes
        bytes = 0
      },
    }
  }
}
