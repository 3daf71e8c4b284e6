/** Watches the lock of a fleet in the store, and damages its waitlist. All of it runs in the operator's process. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Redis } from 'ioredis'
import type pg from 'pg'
import { waitlistKey, reservationKey } from '../../../src/stores/redis/names.ts'
import { waitlistIdOf, reservationIdOf, rowIdOf } from '../../../src/stores/sql/dialects/names.ts'
import { WAITLIST_FORMAT } from '../../../src/stores/sql/rows/codec.ts'
import type { FreeSpan } from './history.ts'
import type { Run } from './run.ts'
import { objectsOf } from './scenario.ts'

const SAMPLE_MS = 20
/** The second looks like an entry, but of nobody. */
const DAMAGED_ENTRIES = ['not a waitlist', 'heard abc:1 :: 7', '']

function storedLockOf({ scenario, operator }: Run) {
  const [object] = objectsOf(scenario)
  return {
    family: object === 'mutex' ? ('mutex' as const) : ('lock' as const),
    object: String(object),
    name: `${scenario.options.keyPrefix ?? ''}${object}`,
    redis: operator.instance.redisClient as Redis | undefined,
    pool: operator.instance.pool as pg.Pool,
  }
}

/**
 * Records when the lock is free, until `signal` aborts. The calls cannot tell that, because a process may die or freeze
 * with a grant that it has not seen.
 */
export async function recordFreeSpans(run: Run, signal: AbortSignal): Promise<void> {
  const { history, operator } = run
  const { family, object } = storedLockOf(run)
  const lock = operator.holdfast[family](object)
  let span: FreeSpan | undefined
  while (!signal.aborted) {
    const { holds, nowMs } = history
    const last = holds.at(-1)
    const isKept = last?.releasedMs === undefined && last?.call.process.state === 'running'
    if (isKept || (await lock.isLocked()) || holds.at(-1) !== last) span = undefined
    else {
      if (span === undefined || (last?.grantedMs ?? 0) > span.fromMs)
        history.freeSpans.push((span = { fromMs: history.nowMs, untilMs: nowMs, wasReserved: false }))
      span.untilMs = nowMs
      span.wasReserved ||= await isReserved(run)
    }
    await sleep(SAMPLE_MS)
  }
}

async function isReserved(run: Run): Promise<boolean> {
  const { family, name, redis, pool } = storedLockOf(run)
  if (redis !== undefined) return (await redis.exists(reservationKey(family, name))) === 1
  const { rowCount } = await pool.query(
    "SELECT FROM holdfast_locks WHERE id = decode($1, 'hex') AND gone_ms > $2",
    [reservationIdOf(rowIdOf(name)), Date.now()],
  )
  return rowCount === 1
}

export async function deleteWaitlist(run: Run): Promise<void> {
  const { family, name, redis, pool } = storedLockOf(run)
  await (redis?.del(waitlistKey(family, name)) ??
    pool.query("DELETE FROM holdfast_locks WHERE id = decode($1, 'hex')", [waitlistIdOf(rowIdOf(name))]))
}

/** `variant` is any whole number. On Redis the key becomes a string, which is the wrong type unless it is a mutex's. */
export async function damageWaitlist(run: Run, variant: number): Promise<void> {
  const { family, name, redis, pool } = storedLockOf(run)
  const entries = DAMAGED_ENTRIES[variant % DAMAGED_ENTRIES.length] as string
  await (redis?.set(waitlistKey(family, name), entries, 'PX', 60_000) ??
    pool.query("UPDATE holdfast_locks SET doc = $2 WHERE id = decode($1, 'hex')", [
      waitlistIdOf(rowIdOf(name)),
      variant % 2 === 0 ? entries : `${WAITLIST_FORMAT}${Date.now() + 60_000} ${entries}`,
    ]))
}
