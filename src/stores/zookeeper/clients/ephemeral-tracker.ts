import { ZooKeeperError } from './errors.js'
import type { Step, StepResult } from './session.js'

/** The counter that the server appends to a sequential node: ten characters, or eleven if it is negative. */
const SEQUENCE = /^-?\d{9,10}$/

/**
 * Tracks the ephemeral nodes that a session may own, to recognise those that a restore from backup has brought back.
 * The backup contains the session too, so the server lets it resume and keeps such a node for as long as the process lives.
 * Comparing zxids does not reveal a restore: a restored ensemble elects a leader, whose new epoch can overtake the client's.
 */
export class OwnNodes {
  readonly #created = new Set<string>()
  /** Creates that are in flight, or whose reply was lost. */
  readonly #unconfirmed = new Set<Step>()

  /** Records the effect of a write. Call it in the turn in which the write is sent. */
  track(steps: readonly Step[], reply: Promise<readonly StepResult[]>): void {
    const creates = steps.filter(isEphemeralCreate)
    for (const step of creates) this.#unconfirmed.add(step)
    const applied = (results: readonly StepResult[]): void => {
      for (const [i, step] of steps.entries()) {
        if (step.op === 'delete') this.#created.delete(step.path)
        else if (this.#unconfirmed.delete(step)) this.#created.add(results[i]?.path ?? step.path)
      }
    }
    const failed = (error: unknown): void => {
      if (!(error instanceof ZooKeeperError) || error.outcome === 'unknown') return
      for (const step of creates) this.#unconfirmed.delete(step)
      const missing = error.code === 'NoNode' ? steps[error.step ?? 0] : undefined
      if (missing !== undefined) this.#created.delete(missing.path)
    }
    reply.then(applied, failed)
  }

  /**
   * Call it right after a reconnect, when no write is in flight. The returned function takes the session's nodes as the
   * server lists them, and returns those that this session had already deleted or found missing.
   */
  audit(): (listed: readonly string[]) => readonly string[] {
    const lost = new Set(this.#unconfirmed)
    return (listed) => {
      const unknown = new Set(listed.filter((path) => !this.#created.has(path)))
      for (const step of this.#unconfirmed)
        for (const path of unknown) {
          if (!mayHaveCreated(step, path)) continue
          unknown.delete(path)
          this.#created.add(path)
          if (lost.has(step)) this.#unconfirmed.delete(step)
        }
      return [...unknown]
    }
  }
}

function isEphemeralCreate(step: Step): boolean {
  return step.op === 'create' && step.mode.startsWith('ephemeral')
}

function mayHaveCreated({ path: requested }: Step, path: string): boolean {
  return path === requested || (path.startsWith(requested) && SEQUENCE.test(path.slice(requested.length)))
}
