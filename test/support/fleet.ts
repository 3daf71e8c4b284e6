/** Several instances that wait for one lock on a real server, and the waitlist that the server keeps of them. */
import { expect } from 'vitest'
import type { ExclusiveLock } from '../../src/index.ts'
import { waitlistKey } from '../../src/stores/redis/names.ts'
import { waitlistIdOf, rowIdOf } from '../../src/stores/sql/dialects/names.ts'
import { systemClock, type Clock } from '../../src/util/clock.ts'
import { CriticalSection } from '../faults/databases/critical-section.ts'
import type { SqlConnection } from '../faults/databases/fixture.ts'
import { eventually } from './eventually.ts'
import type { RedisServer } from './server.ts'

const SLOWDOWN = 4
const PATIENT = { waitTime: 120_000, leaseTime: 600_000 }

/** With this clock, a waiter that a busy machine delays for a second is not yet skipped as dead. */
export const SLOW_CLOCK: Clock = {
  now: () => systemClock.now() / SLOWDOWN,
  wall: () => systemClock.wall() + systemClock.now() / SLOWDOWN - systemClock.now(),
  uptime: () => systemClock.uptime() / SLOWDOWN,
  setTimer: (callback, delayMs, keepAlive) => systemClock.setTimer(callback, delayMs * SLOWDOWN, keepAlive),
}

/** Resolves to the waiters in a waitlist, or to undefined if its key or row does not exist. */
export type ReadWaitlist = () => Promise<readonly string[] | undefined>

/** Reads a waitlist on Redis. */
export async function waitlistInKey(
  server: Pick<RedisServer, 'send'>,
  family: 'lock' | 'mutex',
  name: string,
): ReturnType<ReadWaitlist> {
  const key = waitlistKey(family, name)
  return waitersIn(await (family === 'lock' ? server.send('HGET', key, 'waiters') : server.send('GET', key)))
}

/** Reads a waitlist on PostgreSQL. */
export async function waitlistInRow(
  connection: Pick<SqlConnection, 'query'>,
  name: string,
): ReturnType<ReadWaitlist> {
  const query = `SELECT doc FROM holdfast_locks WHERE id = '\\x${waitlistIdOf(rowIdOf(name))}'`
  return waitersIn((await connection.query(query))[0]?.[0])
}

function waitersIn(text: unknown): readonly string[] | undefined {
  return typeof text === 'string' ? (text.match(/\S+(?=:)/g) ?? []) : undefined
}

/**
 * Acquires the first lock, and lets the others join its waitlist one by one. Each lock needs its own instance.
 * `serve` makes the holder release and ask again at once, and resolves to the indexes in the order of their turns.
 */
export async function queueUp(
  locks: readonly ExclusiveLock[],
  readWaitlist: ReadWaitlist,
): Promise<{ readonly serve: () => Promise<readonly number[]> }> {
  const [section, order, turns] = [new CriticalSection(), [] as number[], [] as unknown[]]
  const untilLength = (length: number) =>
    eventually(async () => ((await readWaitlist())?.length ?? 0) === length, `${length} waiters are queued`)
  const takeTurn = (i: number) => {
    const turn = locks[i]?.using(PATIENT, () => (order.push(i), section.work()))
    // `serve` reports a failure. If the test fails before that, closing the instances rejects the calls.
    turn?.catch(() => undefined)
    turns.push(turn)
  }
  const lease = await locks[0]?.acquire(PATIENT)
  await untilLength(0)
  for (let i = 1; i < locks.length; i++) {
    takeTurn(i)
    await untilLength(i)
  }
  const serve = async () => {
    expect(await lease?.release()).toBe('released')
    takeTurn(0)
    await Promise.all(turns)
    await untilLength(0)
    return order
  }
  return { serve }
}

/** Asserts that the waiters are served in their order of arrival, and before the holder gets another turn. */
export async function expectServedInOrder(
  locks: readonly ExclusiveLock[],
  readWaitlist: ReadWaitlist,
): Promise<void> {
  const { serve } = await queueUp(locks, readWaitlist)
  expect(await serve()).toEqual([...[...locks.keys()].slice(1), 0])
}
