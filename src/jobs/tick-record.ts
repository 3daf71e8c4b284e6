/** Reads and advances the stored tick of a job. */
import type { TickRecord } from '../engine/operations.ts'
import { tickNameOf } from '../engine/operations/tick.ts'
import { ManualClock, type Clock } from '../util/clock.ts'
import type { JobStore } from './job-store.ts'

/** How far a tick may be ahead of the store's clock. A wrong clock can suppress ticks for at most this long. */
export const TOLERANCE_MS = 60_000

/** Fetches the latest tick that has started, if any. @throws what {@link JobStore.send} throws */
export async function fetchLastTick(store: JobStore): Promise<TickRecord | undefined> {
  const reply = await store.send({ op: 'tick.inspect', name: tickNameOf(store.job.name) })
  return reply.outcome === 'known' ? reply : undefined
}

/**
 * Records a tick as started. Resolves to false if it or a later tick has started already.
 * @throws RangeError if the tick is too far ahead; what {@link JobStore.send} throws
 */
export async function claimTick(store: JobStore, tick: TickRecord): Promise<boolean> {
  const { job, runtime } = store
  const name = tickNameOf(job.name)
  const reply = await store.send({ op: 'tick.claim', name, ...tick, toleranceMs: TOLERANCE_MS })
  if (reply.outcome !== 'ahead') return reply.outcome === 'granted'
  const advice = adviseOnEarlyTick(tick, runtime.clock)
  throw new RangeError(
    `The tick of '${job.displayName}' is ${String(reply.aheadMs)} ms ahead of the store's clock, but may be at most ${String(TOLERANCE_MS)} ms ahead. ${advice}`,
  )
}

function adviseOnEarlyTick({ atMs }: TickRecord, clock: Clock): string {
  if (atMs - clock.wall() <= TOLERANCE_MS) return 'Check the clocks of this host and of the store'
  return clock instanceof ManualClock
    ? `The ManualClock is at ${new Date(clock.wall()).toJSON()}: start it with new ManualClock(Date.now()), or pass at: clock.wall()`
    : `It is ${new Date(atMs).toJSON()}, which is in the future on this host too. Check its time zone: a date without a time means midnight UTC`
}

/** @throws RangeError if the stored tick is too far ahead, as after the store's clock was corrected */
export async function rejectFutureTick(store: JobStore, { atMs }: TickRecord): Promise<void> {
  const { name, displayName } = store.job
  const { aheadMs } = await store.send({ op: 'clock.inspect', name: tickNameOf(name) })
  if (aheadMs > TOLERANCE_MS)
    throw new RangeError(
      `The stored tick of '${displayName}' is in the future (${new Date(atMs).toJSON()}), so the job cannot run until then. If the store's clock is right, call resetJob() or run: ${resetCommand(displayName)}`,
    )
}

/** Returns the shell command that resets a job. A name may come from an end user, so only a plain one is included. */
export function resetCommand(name: string): string {
  return `holdfast jobs ${/^(?!-)[\w:./-]+$/.test(name) ? `'${name}'` : 'NAME'} --reset`
}
