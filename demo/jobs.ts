/** The code that a worker runs. This is where the demo uses the lock. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { EventEmitter } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Holdfast, Lease, RenewOkEvent } from '../src/index.ts'

/**
 * A job in which a worker holds the lock once, for `workMs`. Printed times are relative to `sceneStartMs`.
 */
interface HoldJob {
  readonly type: 'hold'
  readonly workMs: number
  readonly sceneStartMs: number
}

/** Increments the number in `file` repeatedly. */
interface CountJob {
  readonly type: 'count'
  readonly file: string
  readonly increments: number
  readonly useLock: boolean
}

/** Shows which calls re-enter a lock that the worker holds. */
interface ReenterJob {
  readonly type: 'reenter'
}

export type Job = HoldJob | CountJob | ReenterJob

/** The times at which a worker began and finished its work, as returned by `monotonicMs`. */
export interface WorkInterval {
  readonly startMs: number
  readonly endMs: number
}

/** The result of a job. Only the re-entry job has a `balance`. */
export interface JobResult extends WorkInterval {
  readonly balance?: number
}

export interface WorkerContext {
  readonly name: string
  readonly holdfast: Holdfast
  /** Aborts when the demo stops. */
  readonly signal: AbortSignal
}

/** A monotonic clock that all processes of a machine share. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

export function runJob(job: Job, worker: WorkerContext): Promise<JobResult> {
  if (job.type === 'reenter') return reenterLock(worker)
  return job.type === 'hold' ? holdLock(job, worker) : incrementCounter(job, worker)
}

async function holdLock(job: HoldJob, { name, holdfast, signal }: WorkerContext): Promise<WorkInterval> {
  const log = (event: string, detail = ''): void => {
    const time = (monotonicMs() - job.sceneStartMs).toFixed(0).padStart(6)
    console.log(`${time} ms  ${name}  ${event.padEnd(10)}${detail}`.trimEnd())
  }
  log('requests', `the lock (pid ${process.pid})`)
  // Pass the demo's abort signal only to the simulated work, and not to `using`. Aborting an acquisition that
  // is in flight could leave a key in Redis until its TTL expires.
  const interval = await holdfast.lock('turn_lock').using(async (lease) => {
    const startMs = monotonicMs()
    log('acquired')
    const stopLogging = onRenewal(lease.owner, ({ slack }) =>
      log('renewed', `with ${slack.toFixed(0)} ms left`),
    )
    await sleep(job.workMs, undefined, { signal: AbortSignal.any([lease.signal, signal]) }).finally(
      stopLogging,
    )
    log('finished', `after ${job.workMs} ms of work`)
    return { startMs, endMs: monotonicMs() }
  })
  log('released')
  return interval
}

/** Calls `listener` for each renewal of this owner's lease. Returns a function that unsubscribes. */
function onRenewal(owner: string, listener: (event: RenewOkEvent) => void): () => void {
  const onEvent = (event: unknown): void => {
    if ((event as RenewOkEvent).owner === owner) listener(event as RenewOkEvent)
  }
  subscribe('holdfast:renew:ok', onEvent)
  return () => void unsubscribe('holdfast:renew:ok', onEvent)
}

async function incrementCounter(job: CountJob, { holdfast, signal }: WorkerContext): Promise<WorkInterval> {
  const lock = holdfast.lock('counter_lock')
  const increment = async (): Promise<void> => {
    const value = Number(await readFile(job.file, 'utf8'))
    await sleep(1)
    // Overwrite in place at a fixed width. Truncating the file would let other workers read it empty.
    await writeFile(job.file, String(value + 1).padEnd(10), { flag: 'r+' })
  }
  const startMs = monotonicMs()
  for (let i = 0; i < job.increments; i++) {
    signal.throwIfAborted()
    await (job.useLock ? lock.using(increment) : increment())
  }
  return { startMs, endMs: monotonicMs() }
}

async function reenterLock({ holdfast }: WorkerContext): Promise<JobResult> {
  const account = holdfast.lock('account_lock')
  const startMs = monotonicMs()
  let balance = 100
  const withdraw = (caller: string, amount: number, within?: Lease): Promise<void> =>
    account.using({ within }, async ({ holdCount }) => {
      const before = balance
      await sleep(10)
      balance = before - amount
      console.log(
        `  ${caller.padEnd(13)}withdraws ${amount} with a hold count of ${holdCount}: ${balance} left`,
      )
    })

  const fees: Promise<void>[] = []
  const events = new EventEmitter().on('payment', () => fees.push(withdraw('the listener', 10)))
  await account.using(async (lease) => {
    events.emit('payment')
    await withdraw('the holder', 50, lease)
  })
  await Promise.all(fees)
  return { startMs, endMs: monotonicMs(), balance }
}
