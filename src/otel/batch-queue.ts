import { context, ROOT_CONTEXT } from '@opentelemetry/api'
import { shielded } from './channels.js'

/** The most events to buffer; each keeps its payload in memory. */
const MOST = 100

/**
 * Defers event handling and runs it in order, in batches. A batch of 100 costs a fraction of handling each
 * event between two lock commands, when the CPU caches are cold.
 */
export class Backlog {
  readonly #work: (() => void)[] = []
  readonly #afterwards: () => void

  /** `afterwards` runs after each batch. */
  constructor(afterwards: () => void) {
    this.#afterwards = afterwards
  }

  /** Queues work, and flushes when full. */
  add(work: () => void): void {
    this.#work.push(work)
    if (this.#work.length >= MOST) this.workOff()
  }

  /** Runs all queued work now, in the root context. */
  readonly workOff = (): void => {
    const all = this.#work.splice(0)
    context.with(ROOT_CONTEXT, () => {
      for (const work of all) shielded(work)
      shielded(this.#afterwards)
    })
  }
}
