/** The entry point of a worker process. It handles the demo's requests, and exits when the demo disconnects. */
import { connect } from '../src/index.ts'
import { runJob, type Job, type JobResult, type WorkerContext } from './jobs.ts'
import { summarize } from './output.ts'
import type { StoreConfig } from './store.ts'

/** A message from the demo. The first one is always `connect`. */
export type WorkerRequest =
  | Job
  | { readonly type: 'connect'; readonly name: string; readonly store: StoreConfig }

/** The reply to a request. A successful `connect` sets neither field. */
export interface WorkerReply {
  readonly result?: JobResult
  readonly error?: string
}

const disconnectController = new AbortController()
let context: WorkerContext | undefined
let currentRequest: Promise<unknown> = Promise.resolve()

async function handle(request: WorkerRequest): Promise<WorkerReply> {
  if (request.type === 'connect') {
    const holdfast = await connect(request.store.url, request.store.options)
    context = { name: request.name, holdfast, signal: disconnectController.signal }
    return {}
  }
  if (context === undefined) throw new Error('the worker is not connected')
  return { result: await runJob(request, context) }
}

async function shutDown(): Promise<void> {
  disconnectController.abort()
  await currentRequest
  await context?.holdfast.close()
  process.exit()
}

process.on('message', (request) => {
  currentRequest = handle(request as WorkerRequest)
    .catch((error: unknown) => ({ error: summarize(error) }))
    // The callback swallows the error if the demo has already disconnected.
    .then((reply) => process.send?.(reply, undefined, undefined, () => undefined))
})
process.on('disconnect', () => void shutDown())
// Ignore Ctrl-C here. The parent process handles Ctrl-C and a closed stdout, and stops this worker by closing
// the IPC channel.
process.on('SIGINT', () => undefined)
process.stdout.on('error', () => undefined)
