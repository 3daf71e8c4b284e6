import { ZooKeeperError } from './errors.ts'
import type { MultiOp, MultiOpResult } from './session.ts'

/** The counter that the server appends to a sequential node: ten characters, or eleven if it is negative. */
const SEQUENCE_SUFFIX = /^-?\d{9,10}$/

/**
 * Tracks the ephemeral nodes that a session has created and not deleted. Its purpose is to detect nodes that
 * reappear when the servers are restored from a backup. The session survives such a restore, so those nodes
 * would block their locks until the process exits.
 *
 * Comparing transaction ids (zxids) would not reveal a restore, because the newly elected leader may issue
 * higher ids than the client has seen.
 */
export class EphemeralTracker {
  readonly #createdPaths = new Set<string>()
  /** The create operations that have had no reply, so their nodes may or may not exist. */
  readonly #unconfirmedCreates = new Set<MultiOp>()

  /** Records the effect of a write. Call this in the same tick in which the write is sent. */
  track(ops: readonly MultiOp[], reply: Promise<readonly MultiOpResult[]>): void {
    const creates = ops.filter(isEphemeralCreate)
    for (const op of creates) this.#unconfirmedCreates.add(op)
    const onApplied = (results: readonly MultiOpResult[]): void => {
      for (const [i, op] of ops.entries()) {
        if (op.op === 'delete') this.#createdPaths.delete(op.path)
        else if (this.#unconfirmedCreates.delete(op)) this.#createdPaths.add(results[i]?.path ?? op.path)
      }
    }
    const onFailed = (error: unknown): void => {
      if (!(error instanceof ZooKeeperError) || error.outcome === 'unknown') return
      for (const op of creates) this.#unconfirmedCreates.delete(op)
      const failedOp = error.code === 'NoNode' ? ops[error.opIndex ?? 0] : undefined
      if (failedOp !== undefined) this.#createdPaths.delete(failedOp.path)
    }
    reply.then(onApplied, onFailed)
  }

  /**
   * Starts a check for nodes that reappeared after a restore from backup. Call this right after a reconnect,
   * when no write is in flight.
   *
   * Returns a function that takes the session's ephemeral nodes as listed by the server, and returns the
   * nodes that should no longer exist.
   */
  audit(): (listedPaths: readonly string[]) => readonly string[] {
    const createsWithLostReply = new Set(this.#unconfirmedCreates)
    return (listedPaths) => {
      const unexpectedPaths = new Set(listedPaths.filter((path) => !this.#createdPaths.has(path)))
      for (const op of this.#unconfirmedCreates)
        for (const path of unexpectedPaths) {
          if (!mayHaveCreated(op, path)) continue
          unexpectedPaths.delete(path)
          this.#createdPaths.add(path)
          if (createsWithLostReply.has(op)) this.#unconfirmedCreates.delete(op)
        }
      return [...unexpectedPaths]
    }
  }
}

function isEphemeralCreate(op: MultiOp): boolean {
  return op.op === 'create' && op.mode.startsWith('ephemeral')
}

function mayHaveCreated({ path: requestedPath }: MultiOp, path: string): boolean {
  return (
    path === requestedPath ||
    (path.startsWith(requestedPath) && SEQUENCE_SUFFIX.test(path.slice(requestedPath.length)))
  )
}
