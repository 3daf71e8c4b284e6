import { ZooKeeperError } from './errors.js'
import type { MultiOp, MultiOpResult } from './session.js'

/** The counter that the server appends to a sequential node: ten characters, or eleven if it is negative. */
const SEQUENCE = /^-?\d{9,10}$/

/**
 * Tracks the ephemeral nodes that a session may own, to recognise those that a restore from backup has brought back.
 * The backup contains the session too, so the server lets it resume and keeps such a node for as long as the process lives.
 * Comparing zxids does not reveal a restore: a restored ensemble elects a leader, whose new epoch can overtake the client's.
 */
export class EphemeralTracker {
  readonly #created = new Set<string>()
  /** Creates that are in flight, or whose reply was lost. */
  readonly #unconfirmed = new Set<MultiOp>()

  /** Records the effect of a write. Call this in the same tick in which the write is sent. */
  track(ops: readonly MultiOp[], reply: Promise<readonly MultiOpResult[]>): void {
    const creates = ops.filter(isEphemeralCreate)
    for (const op of creates) this.#unconfirmed.add(op)
    const onApplied = (results: readonly MultiOpResult[]): void => {
      for (const [i, op] of ops.entries()) {
        if (op.op === 'delete') this.#created.delete(op.path)
        else if (this.#unconfirmed.delete(op)) this.#created.add(results[i]?.path ?? op.path)
      }
    }
    const onFailed = (error: unknown): void => {
      if (!(error instanceof ZooKeeperError) || error.outcome === 'unknown') return
      for (const op of creates) this.#unconfirmed.delete(op)
      const missing = error.code === 'NoNode' ? ops[error.opIndex ?? 0] : undefined
      if (missing !== undefined) this.#created.delete(missing.path)
    }
    reply.then(onApplied, onFailed)
  }

  /**
   * Starts a check for restored nodes. Call this right after a reconnect, when no write is in flight. The
   * returned function takes the server's list of the session's nodes, and returns those that this session had
   * already deleted or found missing.
   */
  audit(): (listed: readonly string[]) => readonly string[] {
    const lost = new Set(this.#unconfirmed)
    return (listed) => {
      const unknown = new Set(listed.filter((path) => !this.#created.has(path)))
      for (const op of this.#unconfirmed)
        for (const path of unknown) {
          if (!mayHaveCreated(op, path)) continue
          unknown.delete(path)
          this.#created.add(path)
          if (lost.has(op)) this.#unconfirmed.delete(op)
        }
      return [...unknown]
    }
  }
}

function isEphemeralCreate(op: MultiOp): boolean {
  return op.op === 'create' && op.mode.startsWith('ephemeral')
}

function mayHaveCreated({ path: requested }: MultiOp, path: string): boolean {
  return path === requested || (path.startsWith(requested) && SEQUENCE.test(path.slice(requested.length)))
}
