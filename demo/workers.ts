/** Starts the workers, sends them jobs and stops them. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { connect, describeAddress } from '../src/index.ts'
import { runJob, type Job, type JobResult } from './jobs.ts'
import type { StoreConfig } from './store.ts'
import type { WorkerReply, WorkerRequest } from './worker-process.ts'

export interface Worker {
  readonly name: string
  connect(): Promise<unknown>
  run(job: Job): Promise<JobResult>
  stop(): Promise<void>
}

/** How long a worker process gets to release its lock and exit before it is killed. */
const STOP_TIMEOUT_MS = 2_000

/** Creates the workers A to D. They are processes, except on the memory store, which processes cannot share. */
export function createWorkers(store: StoreConfig, signal: AbortSignal): readonly Worker[] {
  const create = describeAddress(store.url).store === 'memory' ? inProcessWorker : childProcessWorker
  return ['A', 'B', 'C', 'D'].map((name) => create(name, store, signal))
}

function inProcessWorker(name: string, store: StoreConfig, signal: AbortSignal): Worker {
  // Use a named in-memory store. With a plain `memory:` address, each worker would get a separate store.
  const holdfastPromise = connect('memory:demo', store.options)
  return {
    name,
    connect: () => holdfastPromise,
    run: async (job) => runJob(job, { name, holdfast: await holdfastPromise, signal }),
    stop: async () => (await holdfastPromise).close({ drain: 0 }),
  }
}

function childProcessWorker(name: string, store: StoreConfig, signal: AbortSignal): Worker {
  const child = fork(new URL('worker-process.ts', import.meta.url))
  const exitPromise = once(child, 'exit')

  async function request(message: WorkerRequest): Promise<WorkerReply> {
    child.send(message, () => undefined)
    const [reply] = (await Promise.race([
      once(child, 'message', { signal }),
      exitPromise.then(() => [{ error: 'exited unexpectedly' }]),
    ])) as [WorkerReply]
    if (reply.error !== undefined) throw new Error(`worker ${name}: ${reply.error}`)
    return reply
  }

  return {
    name,
    connect: () => request({ type: 'connect', name, store }),
    run: async (job) => (await request(job)).result as JobResult,
    async stop() {
      if (child.connected) child.disconnect()
      const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS)
      await exitPromise
      clearTimeout(timer)
    },
  }
}
