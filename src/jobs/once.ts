/**
 * Runs each tick of a scheduled job at most once. The stored tick prevents repeats, and the job's lock prevents
 * overlap:
 *
 *     read tick ──▶ try lock ──▶ claim tick ──▶ run ──▶ release
 *         ▲ │           │ busy       └──▶ done
 *         │ └──▶ done   ├──▶ running, if the holder claimed the stored tick
 *         └── back off ─┘
 *
 * The lock comes before the claim, so a host that cannot get the lock leaves the tick to the other hosts.
 */
import { events, serialisable, type TickEvent } from '../diagnostics.js'
import { ClosedError } from '../errors.js'
import { acquire } from '../lease/acquire/acquire.js'
import { inspectHolders } from '../lease/acquire/holders.js'
import { RetryDelays } from '../lease/commands/retry.js'
import type { HeldLease, Lease } from '../lease/hold/lease.js'
import type { Target } from '../lease/targets/target.js'
import { Busy } from '../lease/waiting/lock-call.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import type { UnderLease } from '../locks/lock.js'
import { runWithLease } from '../locks/run-with-lease.js'
import { resolveAcquireOptions } from '../options/options.js'
import { describeValue } from '../util/errors.js'
import { resolveOnceOptions, type OnceOptions, type ResolvedOnceOptions } from './once-options.js'
import { claimTick, fetchLastTick } from './tick-record.js'

/**
 * Why `once()` did not run the job:
 * - `done`: this tick or a later one has already started. It may still be running, or have failed.
 * - `running`: the job's lock is held, normally by the run of an earlier tick.
 */
export type SkipReason = 'done' | 'running'

/** The result of `holdfast.once()`: the job's return value, or why this call did not run it. */
export type OnceResult<T> =
  | {
      /** This call ran the job. */
      readonly ran: true
      /** The job's return value. */
      readonly value: T
    }
  | {
      /** This call did not run the job. */
      readonly ran: false
      /** Why the job was skipped. */
      readonly reason: SkipReason
    }

interface Tick extends ResolvedOnceOptions {
  /** The job's lock, after which its tick record is named. */
  readonly job: Target
}

/** Implements `Holdfast.once`. */
export async function runOnce<T>(
  runtime: LockRuntime,
  job: Target,
  { options, callback }: { readonly options: OnceOptions; readonly callback: UnderLease<T> },
): Promise<OnceResult<T>> {
  const tick = { ...resolveOnceOptions(options, runtime.clock.wall()), job }
  if (typeof callback !== 'function')
    throw new TypeError(`The job must be a function, but is ${describeValue(callback)}`)
  try {
    const lease = await start(runtime, tick)
    if (typeof lease === 'string') {
      publish(runtime, tick, { outcome: lease, error: undefined })
      return { ran: false, reason: lease }
    }
    const value = await runWithLease<T, Lease>(lease, lease, { callback, settings: runtime.settings })
    publish(runtime, tick, { outcome: 'ran', error: undefined })
    return { ran: true, value }
  } catch (error) {
    publish(runtime, tick, { outcome: 'failed', error })
    throw error
  }
}

/** Resolves to the lease under which this call must run the tick, or to the reason why it must not. */
async function start(runtime: LockRuntime, tick: Tick): Promise<HeldLease | SkipReason> {
  const { clock, commands } = runtime
  const deadlineMs = clock.now() + commands.timeoutMs
  const delays = new RetryDelays()
  if (runtime.closing) throw new ClosedError(tick.job.displayName)
  // Read first, so that a late host does not hold the lock at the moment when the next tick needs it.
  let last = await fetchLastTick(runtime, tick.job)
  while (last === undefined || last.atMs < tick.atMs) {
    // A call from inside the running job must not re-enter its lock.
    if (runtime.scope.find(lockOf(tick)) !== undefined) return 'running'
    const lease = await tryLock(runtime, tick)
    if (!(lease instanceof Busy)) return claimOrRelease(runtime, tick, lease)
    const holders = (await inspectHolders(runtime, lockOf(tick)))?.holders
    last = await fetchLastTick(runtime, tick.job)
    if (last !== undefined && last.atMs >= tick.atMs) break
    if (last !== undefined && holders?.has(last.owner) === true) return 'running'
    // The holder has not started a run. It is about to claim a tick or to release, unless it is a plain
    // `lock()` caller or has crashed.
    if (clock.now() >= deadlineMs) return 'running'
    await commands.pause(delays.next(), true)
  }
  return 'done'
}

/** With `overlap`, each tick has its own lock, so that the run still has a lease and `close()` waits for it. */
function lockOf({ job, atMs, overlap }: Tick): Target {
  return overlap ? { ...job, name: `${job.name}:tick:${String(atMs)}` } : job
}

/** Never waits: a hand-off can give two callers the same owner, and both would be granted the same tick. */
function tryLock(runtime: LockRuntime, tick: Tick): Promise<HeldLease | Busy> {
  // A default lease time would end the lease under a long job, and let the next tick overlap it.
  const settings = { ...runtime.settings, leaseTime: undefined }
  const options = resolveAcquireOptions({ maxHold: tick.maxHold }, settings, true)
  const request = { target: lockOf(tick), options, reentrant: false, callerPath: runtime.scope.current }
  return acquire(runtime, request, (result) => result)
}

async function claimOrRelease(
  runtime: LockRuntime,
  tick: Tick,
  lease: HeldLease,
): Promise<HeldLease | 'done'> {
  let isClaimed = false
  try {
    isClaimed = await claimTick(runtime, tick.job, { atMs: tick.atMs, owner: lease.owner })
    return isClaimed ? lease : 'done'
  } finally {
    if (!isClaimed) await lease.release()
  }
}

function publish(runtime: LockRuntime, { job, atMs }: Tick, end: Pick<TickEvent, 'outcome' | 'error'>): void {
  if (!events.tick.hasSubscribers) return
  const engine = runtime.commands.engine.name
  events.tick.publish(serialisable({ lock: job.displayName, type: 'lock', engine, at: atMs, ...end }))
}
