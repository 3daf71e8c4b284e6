import { context, ROOT_CONTEXT } from '@opentelemetry/api'
import { runSafely } from './channels.js'

/** Bounds memory use, because each queued event retains its payload. */
const MAX_BATCH_SIZE = 100

/**
 * Defers event handling and runs it in order, in batches. A batch of 100 costs a fraction of handling each
 * event between two lock commands, when the CPU caches are cold.
 */
export class BatchQueue {
  readonly #work: (() => void)[] = []
  readonly #afterBatch: () => void

  constructor(afterBatch: () => void) {
    this.#afterBatch = afterBatch
  }

  /** Queues a task, and flushes the queue if it is full. */
  add(work: () => void): void {
    this.#work.push(work)
    if (this.#work.length >= MAX_BATCH_SIZE) this.flush()
  }

  /** Runs all queued work now, in the root context. */
  readonly flush = (): void => {
    const all = this.#work.splice(0)
    context.with(ROOT_CONTEXT, () => {
      for (const work of all) runSafely(work)
      runSafely(this.#afterBatch)
    })
  }
}
