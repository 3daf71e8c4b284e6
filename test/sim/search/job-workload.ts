/** The calls on jobs, latches and watches. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { JobLease, Lease } from '../../../src/index.js'
import { Operation, type Plan } from './calls.js'
import type { Hold } from './history.js'
import type { Run, Worker } from './run.js'

export const LATCH_COUNT = 20
const TICK_MS = 1_000
/** Long enough for the lock of a crashed attempt to expire within its tick. */
const RETRIED_TICK_MS = 6_000
const ATTEMPTS = 4
const JOB_ERROR = new Error('the job failed')
const WATCH_INTERVAL_MS = 200
const NO_CLAIM = { names: [], share: 0 }

/** Runs a call that takes a lock by itself. `start` makes the call, with the callback that it is given. */
async function runJob(
  operation: Operation,
  key: string,
  start: (job: (lease: Lease) => Promise<void>) => Promise<unknown>,
) {
  let hold: Hold | undefined
  let work: Promise<void> | undefined
  const job = (lease: Lease) =>
    (work = operation.keep((hold = operation.granted(lease, { isRenewed: true }))))
  await operation.perform(key, () => start(job))
  // The work of `singleFlight` continues if its call is aborted.
  await work
  operation.released(hold)
}

export async function useOnce(run: Run, worker: Worker, plan: Plan): Promise<void> {
  if (worker.version === 'c80bc81') return
  if (plan.fraction < 0.6) return useAttempts(run, worker, plan)
  const operation = new Operation(run, worker, { ...plan, waitTimeMs: 0 }, { names: [plan.object], share: 1 })
  const at = Math.floor(Date.now() / TICK_MS) * TICK_MS
  const key = `tick ${at}`
  await runJob(operation, key, (job) =>
    worker.holdfast.once(plan.object, { at }, (lease) => {
      if (run.doneWork.has(key)) operation.report('repeated', `runs ${key} again`)
      run.doneWork.add(key)
      return job(lease)
    }),
  )
}

/** Calls a job that often fails, with `attempts`, and compares its record with what has happened. */
async function useAttempts(run: Run, worker: Worker, plan: Plan): Promise<void> {
  const name = 'retried'
  const operation = new Operation(run, worker, { ...plan, waitTimeMs: 0 }, { names: [name], share: 1 })
  const at = Math.floor(Date.now() / RETRIED_TICK_MS) * RETRIED_TICK_MS
  const isCurrent = worker.version === undefined
  const options = isCurrent ? { at, attempts: ATTEMPTS, leaseTime: 2_000 } : { at }
  const { doneWork } = run
  const hasHappened = (event: string, attempt: number, tick = at) =>
    doneWork.has(`${event} ${tick} ${attempt}`)
  await runJob(operation, `tick ${at} with attempts`, async (job) => {
    const attemptOnce = async (lease: JobLease) => {
      const attempt = isCurrent ? lease.tick.attempt : 1
      const follows = (event: string) =>
        Array.from({ length: attempt }, (_, i) => i).some((i) => hasHappened(event, i))
      if (hasHappened('started', attempt) || attempt > ATTEMPTS || follows('final'))
        operation.report('repeated', `runs attempt ${attempt} of tick ${at}, which is not due`)
      // A run that has returned looks like a crash if its end could not be recorded in time.
      if (follows('returned'))
        operation.reportUnlessFaulty('repeated', `repeats tick ${at} after its success`)
      doneWork.add(`started ${at} ${attempt}`)
      if (!isCurrent) doneWork.add(`final ${at} ${attempt}`)
      await job(lease)
      if (plan.fraction < 0.35) throw JOB_ERROR
      doneWork.add(`returned ${at} ${attempt}`)
    }
    await worker.holdfast.once(name, options, attemptOnce).catch((error: unknown) => {
      if (error !== JOB_ERROR) throw error
    })
    const [status] = isCurrent ? await worker.holdfast.jobs({ pattern: name }) : []
    if (status?.outcome === 'crashed') operation.reportUnlessFaulty('lost', 'is told of a crash')
    if (status?.outcome !== 'succeeded') return
    const { tick, attempt = 0 } = status
    if (!hasHappened('returned', attempt, tick) || hasHappened('started', attempt + 1, tick))
      operation.report(
        'repeated',
        `is told that attempt ${attempt} of tick ${tick} was the last, and succeeded`,
      )
    doneWork.add(`final ${tick} ${attempt}`)
  })
}

export async function useSingleFlight(run: Run, worker: Worker, plan: Plan): Promise<void> {
  if (worker.version === 'c80bc81') return
  const key = `value ${Math.floor(run.history.nowMs / (2 * TICK_MS))}`
  const operation = new Operation(run, worker, plan, { names: [key], share: 1 })
  const check = () => run.doneWork.has(key) || undefined
  await runJob(operation, key, (job) =>
    worker.holdfast.singleFlight(key, { ...operation.waitOptions, check }, async (lease) => {
      if (check() === true) operation.reportUnlessFaulty('repeated', `computes ${key} again`)
      await job(lease)
      return run.doneWork.add(key).has(key)
    }),
  )
}

export async function useLatch(run: Run, worker: Worker, planned: Plan): Promise<void> {
  // The latch may never open.
  const plan = { ...planned, waitTimeMs: Math.min(planned.waitTimeMs, 10_000) }
  const operation = new Operation(run, worker, plan, NO_CLAIM)
  const latch = worker.holdfast.countDownLatch(plan.object)
  const checkCount = (count: number) => {
    operation.log(`the count is ${count}`)
    if (count < LATCH_COUNT - run.countDowns.started)
      operation.report(
        'repeated',
        `found the count ${count} after only ${run.countDowns.started} count-downs`,
      )
  }
  await operation.perform(plan.isLarge ? 'count down' : 'wait for the latch', async () => {
    if (!plan.isLarge) {
      await latch.wait(operation.waitOptions).catch((error: unknown) => {
        if (
          run.countDowns.openedMs < run.history.nowMs - 1_000 &&
          run.history.nowMs > operation.call.startedMs + 1_000
        )
          operation.reportUnlessFaulty('idle', 'kept waiting for an open latch')
        throw error
      })
      checkCount(0)
      return
    }
    run.countDowns.started += 1
    const count = await latch.countDown()
    if (count === 0) run.countDowns.openedMs = Math.min(run.countDowns.openedMs, run.history.nowMs)
    checkCount(count)
  })
  await sleep(plan.holdMs)
}

export async function useWatch(run: Run, worker: Worker, plan: Plan): Promise<void> {
  const operation = new Operation(run, worker, { ...plan, waitTimeMs: 0 }, NO_CLAIM)
  await operation.perform('watch a counter, and change it', async () => {
    let changeCount = 0
    const onChange = () => (changeCount += 1)
    const onError = (error: unknown) => operation.log(`the watch reports ${String(error)}`)
    await using watch = worker.holdfast.watch(plan.object, { interval: WATCH_INTERVAL_MS, onChange, onError })
    await watch.ready
    await worker.holdfast.semaphore(plan.object).add(1)
    await sleep(3 * WATCH_INTERVAL_MS)
    if (changeCount === 0) operation.reportUnlessFaulty('idle', 'did not see its change')
  })
}
