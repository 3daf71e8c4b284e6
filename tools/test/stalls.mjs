/**
 * Notes when this machine did not run us for a while, as shared ones do now and then: tests that keep times fail then, and
 * whoever reads their names has to know. In a thread of its own, since the main one may be busy itself.
 */
import { setInterval } from 'node:timers'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'

const STEP_MS = 50
/** Shorter ones harm no test. */
const WORTH_TELLING_MS = 500

export class Stalls {
  #times = []

  constructor() {
    const worker = new Worker(new URL(import.meta.url), { execArgv: [] })
    worker.on('message', (ms) => this.note(ms))
    worker.unref()
  }

  note(ms) {
    this.#times.push(ms)
  }

  /** A line, if there was any. */
  told() {
    if (this.#times.length === 0) return []
    const often = this.#times.length === 1 ? 'once' : `${this.#times.length} times`
    const seconds = (Math.max(...this.#times) / 1_000).toFixed(1)
    return [`the machine stood still ${often}, for up to ${seconds} s`]
  }
}

if (!isMainThread && parentPort !== null) {
  let before = performance.now()
  setInterval(() => {
    const now = performance.now()
    const lateMs = now - before - STEP_MS
    before = now
    if (lateMs > WORTH_TELLING_MS) parentPort.postMessage(lateMs)
  }, STEP_MS)
}
