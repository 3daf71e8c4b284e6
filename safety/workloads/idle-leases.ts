/**
 * Workload and checker for the frequent renewals after evictions, which keep a lock from being the least recently used
 * key. The run's other leases are so short that they are renewed that often anyway.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Holdfast, RenewOkEvent } from '../../src/index.ts'
import type { Finding } from '../checks/findings.ts'
import type { IdleLeaseEvent } from '../history/events.ts'
import type { History } from '../history/history.ts'
import { isLongStall, lengthOutside } from '../history/intervals.ts'
import { now } from '../history/journal.ts'

/** The name prefix of the locks that are held without being used. */
export const IDLE_PREFIX = 'left idle by '

const ACQUIRE_WAIT_MS = 5_000
/** Shorter than the 10 s after which a default lease is renewed in any case. */
const MAX_HOLD_MS = 8_000
/** The renewals are a second apart, but a new lease can miss one. The rest allows for short stalls. */
const MAX_UNRENEWED_MS = 3_000
/** Holdfast remembers evictions for 30 s, which must also cover the hold. */
const EVICTION_MEMORY_MS = 30_000 - MAX_HOLD_MS

/**
 * Holds a private lock until its first renewal. The instance must have the default `lockWatchdogTimeout`. Returns
 * undefined if the lock was not granted.
 */
export async function idleLeaseRound(
  holdfast: Holdfast,
  workerName: string,
): Promise<IdleLeaseEvent | undefined> {
  const lock = IDLE_PREFIX + workerName
  const lease = await holdfast
    .lock(lock)
    .tryAcquire({ waitTime: ACQUIRE_WAIT_MS })
    .catch(() => null)
  if (lease === null) return undefined
  const from = now()
  const { promise: ended, resolve: end } = Promise.withResolvers<undefined>()
  const onRenewal = (message: unknown): void => {
    if ((message as RenewOkEvent).owner === lease.owner) end(undefined)
  }
  const channels = ['holdfast:renew:ok', 'holdfast:renew:failed', 'holdfast:lost']
  for (const channel of channels) subscribe(channel, onRenewal)
  const timer = setTimeout(end, MAX_HOLD_MS, undefined)
  await ended
  const to = now()
  clearTimeout(timer)
  for (const channel of channels) unsubscribe(channel, onRenewal)
  await lease.release()
  return { is: 'idle', lock, from, to }
}

/** Reports the leases that went unrenewed for seconds although their server had just evicted keys. */
export function checkIdleLeases(history: History): Finding[] {
  return history.idleLeases.flatMap(({ lock, process, from, to }): Finding[] => {
    if (
      !history
        .evictionsOf(lock)
        .some((eviction) => eviction.to <= from && from < eviction.to + EVICTION_MEMORY_MS)
    )
      return []
    const ms = lengthOutside({ from, to }, history.pauses(process).filter(isLongStall))
    const message = `'${lock}' was not renewed for ${ms.toFixed(0)} ms after evictions`
    return ms > MAX_UNRENEWED_MS ? [{ check: 'idle', lock: undefined, at: to, ms, message, calls: [] }] : []
  })
}
