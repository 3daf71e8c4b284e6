// A request handler takes a lock and hands it to a BullMQ worker, so that a second request is refused from the moment
// the first is accepted until its job has finished, retries included. The worker would normally be another process.
import { once } from 'node:events'
import { Queue, Worker, type Job } from 'bullmq'
import { Redis } from 'ioredis'
import { createHoldfast } from 'holdfast'

interface ExportJob {
  readonly account: string
  readonly ticket: string
}

const connection = new Redis(process.env['REDIS_URL'] ?? 'redis://127.0.0.1:6379', {
  maxRetriesPerRequest: null,
})
const holdfast = createHoldfast(connection)
const queue = new Queue<ExportJob>('example-exports', {
  connection,
  defaultJobOptions: { attempts: 10, backoff: { type: 'exponential', delay: 200 }, removeOnComplete: true },
})

/** The lease time of a ticket must cover the job's wait in the queue, or its backoff. */
const QUEUED = { leaseTime: 600_000 }
const tokens: number[] = []

async function exportAccount(account: string, token: number): Promise<void> {
  if (tokens.push(token) === 1) throw new Error('The first attempt fails')
  console.log(`exported ${account} with token ${String(token)}`)
}

async function requestExport(account: string): Promise<'accepted' | 'already running'> {
  const lease = await holdfast.fencedLock(`lock:example:export:${account}`).tryAcquire()
  if (lease === null) return 'already running'
  const ticket = await lease.detach(QUEUED)
  try {
    await queue.add('export', { account, ticket })
  } catch (error) {
    // Free the lock now instead of in ten minutes.
    await (await holdfast.adopt(ticket))?.release()
    throw error
  }
  return 'accepted'
}

async function runExport(job: Job<ExportJob>): Promise<void> {
  const { account, ticket } = job.data
  // The ticket gives null if it has expired, or if a worker died after adopting it.
  const adopted = await holdfast.adopt(ticket)
  // If the lock is busy, fail and let BullMQ retry. A newer ticket may hold it, whose job needs this worker.
  const lease =
    adopted ?? (await holdfast.fencedLock(`lock:example:export:${account}`).acquire({ waitTime: 0 }))
  try {
    await exportAccount(account, lease.token ?? 0)
  } catch (error) {
    // Keep the lock for the next attempt, if there is one. A ticket works once, so store a new one.
    if (lease.held && job.attemptsMade + 1 < (job.opts.attempts ?? 1))
      await job.updateData({ account, ticket: await lease.detach(QUEUED) })
    throw error
  } finally {
    // This leaves a detached lock alone.
    await lease.release()
  }
}

const worker = new Worker('example-exports', runExport, { connection, autorun: false })
try {
  const answers = [await requestExport('42'), await requestExport('42')]
  const completed = once(worker, 'completed')
  // The worker is paused after the failure, so that the third request surely comes before the retry.
  const failed = new Promise((resolve) => worker.once('failed', () => resolve(worker.pause(true))))
  void worker.run()
  await failed
  answers.push(await requestExport('42'))
  await worker.resume()
  await completed
  console.log(answers.join(', then '))
  if (answers.lastIndexOf('accepted') !== 0) throw new Error('Expected the later requests to be refused')
  if (tokens.length !== 2) throw new Error('Expected the second attempt to do the work')
} finally {
  await worker.close()
  await queue.close()
  await holdfast.close()
  connection.disconnect()
}
