// Detects periods in which the machine did not schedule this process. They happen on shared machines and explain
// failures of timing-dependent tests. The timer runs in a worker thread, because the main thread may be busy.
import { setInterval } from 'node:timers'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'

const TICK_MS = 50
/** The shortest stall to report. Shorter stalls do not affect any test. */
const MIN_STALL_MS = 500

export class StallMonitor {
  #stallsMs = []

  constructor() {
    const worker = new Worker(new URL(import.meta.url), { execArgv: [] })
    /** Resolves once the monitoring thread has started its timer. */
    this.started = new Promise((resolve) => {
      worker.on('message', (message) => (message === 'started' ? resolve() : this.#stallsMs.push(message)))
    })
    worker.unref()
  }

  /** Returns a line that reports how often this process was paused, or an empty array if it never was. */
  summary() {
    if (this.#stallsMs.length === 0) return []
    const countText = this.#stallsMs.length === 1 ? 'once' : `${this.#stallsMs.length} times`
    const seconds = (Math.max(...this.#stallsMs) / 1_000).toFixed(1)
    return [`the machine stalled ${countText}, for up to ${seconds} s`]
  }
}

if (!isMainThread && parentPort !== null) {
  let previousTickAt = performance.now()
  setInterval(() => {
    const now = performance.now()
    const lateMs = now - previousTickAt - TICK_MS
    previousTickAt = now
    if (lateMs > MIN_STALL_MS) parentPort.postMessage(lateMs)
  }, TICK_MS)
  parentPort.postMessage('started')
}
