/**
 * Races between two processes, on real connections. The slow process is stopped at some point of its write while the
 * fast one makes its call, so each race happens in every run. The tests assert only exclusion and counts.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import {
  runNameOf,
  tickNameOf,
  type RecordReplace,
  type TickClaim,
} from '../../../src/engine/operations/tick.ts'
import { connect, type Holdfast, type HoldfastOptions } from '../../../src/index.ts'
import { engineOf } from '../../contract/latency-environment.ts'

const HOUR_MS = 3_600_000

/** The processes of a race. */
export interface Racers extends AsyncDisposable {
  readonly slow: Holdfast
  readonly fast: Holdfast
  readonly observer: Holdfast
  /** Its leases last 1 ms on the store, and it never releases them. */
  readonly dead: Holdfast
}

/** With these options, no lease is renewed and no call times out during a test. */
export const PATIENT: HoldfastOptions = {
  lockWatchdogTimeout: HOUR_MS,
  commandTimeout: 50_000,
  unavailableAfter: 50_000,
  identity: false,
}

export async function connectRacers(urls: Record<'slow' | 'fast' | 'others', string>): Promise<Racers> {
  const open = (url: string) => connect(url, PATIENT)
  const observer = await open(urls.others)
  const [slow, fast, dead] = await Promise.all([open(urls.slow), open(urls.fast), open(urls.others)])
  const engine = engineOf(dead)
  const execute = engine.execute.bind(engine)
  engine.execute = (operation, delivery) =>
    execute('leaseMs' in operation ? { ...operation, leaseMs: 1 } : operation, delivery)
  const close = async () => {
    await Promise.all([slow, fast, observer, dead].map((holdfast) => holdfast.close({ drain: 0 })))
  }
  return { slow, fast, observer, dead, [Symbol.asyncDispose]: close }
}

/** Starts `slow`, stops it at some point of its first write, and runs `fast` as far as it can go. Then both finish. */
export type Overtake = (slow: () => Promise<unknown>, fast: () => Promise<unknown>) => Promise<void>

/** The two calls of a race, and the assertions about their results. */
interface Calls {
  readonly slow: () => Promise<unknown>
  readonly fast: () => Promise<unknown>
  readonly check: (results: readonly unknown[]) => unknown
}

/** Prepares a name for a race. */
export type Race = (racers: Racers, name: string) => Promise<Calls>

type Call<T = unknown> = (holdfast: Holdfast, name: string) => Promise<T>
type Take = Call<{ release(): Promise<unknown> } | null>

const lock: Take = (holdfast, name) => holdfast.lock(name).tryAcquire()
const mutex: Take = (holdfast, name) => holdfast.mutex(name).tryAcquire()
const fair: Take = (holdfast, name) => holdfast.fairLock(name).tryAcquire()
const fenced = (holdfast: Holdfast, name: string) => holdfast.fencedLock(name).tryAcquire()
const read: Take = (holdfast, name) => holdfast.readWriteLock(name).read.tryAcquire()
const write: Take = (holdfast, name) => holdfast.readWriteLock(name).write.tryAcquire()
const counted: Take = (holdfast, name) => holdfast.semaphore(name, { permits: 1 }).tryAcquire()

function permits(count: number, total: number): Take {
  return (holdfast, name) => holdfast.permitSemaphore(name, { permits: total }).tryAcquire(count)
}

function multi(suffix: string): Take {
  return (holdfast, name) =>
    holdfast.multiLock([holdfast.lock(name), holdfast.lock(name + suffix)]).tryAcquire()
}

/** Sends a claim as `once()` does, but without the job's lock, which hides the race unless its lease is lost. */
async function claim(holdfast: Holdfast, operation: TickClaim | RecordReplace): Promise<boolean> {
  return (await engineOf(holdfast).execute(operation, newDelivery())).outcome === 'granted'
}

function claimTick(atMs: number): Call {
  return (holdfast, name) =>
    claim(holdfast, {
      op: 'tick.claim',
      name: tickNameOf(name),
      atMs,
      owner: crypto.randomUUID(),
      toleranceMs: 0,
    })
}

function replaceRun(expected: string, text?: string): Call {
  return (holdfast, name) =>
    claim(holdfast, {
      op: 'record.replace',
      name: runNameOf(name),
      expected,
      text: text ?? crypto.randomUUID(),
    })
}

type History = (racers: Racers, name: string, take: Take) => Promise<unknown>

/** What has happened to a name before the race. */
const HISTORIES = {
  new: () => Promise.resolve(),
  // The slow process goes last, so that its cached row is current and it takes the fast path.
  released: async ({ fast, slow }, name, take) => {
    for (const holdfast of [fast, slow]) {
      const lease = await take(holdfast, name)
      expect(lease).not.toBeNull()
      await lease?.release()
    }
  },
  expired: async ({ dead }, name, take) => {
    expect(await take(dead, name)).not.toBeNull()
    await sleep(5)
  },
} satisfies Record<string, History>

/** Returns a race for each history. */
function afterEachHistory(
  title: string,
  take: Take,
  race: Race,
  histories = Object.keys(HISTORIES),
): Record<string, Race> {
  const chosen = Object.entries<History>(HISTORIES).filter(([history]) => histories.includes(history))
  return Object.fromEntries(
    chosen.map(([history, prepare]): [string, Race] => [
      `${title} (${history} name)`,
      async (racers, name) => {
        await prepare(racers, name, take)
        return race(racers, name)
      },
    ]),
  )
}

/** Exactly one of the two calls succeeds. */
function oneWins(slowCall: Call, fastCall = slowCall, prepare?: Call): Race {
  return async ({ slow, fast, observer }, name) => {
    await prepare?.(observer, name)
    return {
      slow: () => slowCall(slow, name),
      fast: () => fastCall(fast, name),
      check: (results) => expect(results.filter(Boolean)).toHaveLength(1),
    }
  }
}

/** Both calls succeed, and neither overwrites the other. */
function bothCount(call: Call, count: Call<number>, expected: number, prepare?: Call): Race {
  return async ({ slow, fast, observer }, name) => {
    await prepare?.(observer, name)
    return {
      slow: () => call(slow, name),
      fast: () => call(fast, name),
      check: async () => expect(await count(observer, name)).toBe(expected),
    }
  }
}

const uniqueTokens: Race = async ({ slow, fast, observer }, name) => {
  const before = await observer.fencedLock(name).token()
  const tokensOf = async (holdfast: Holdfast) => {
    const lease = await fenced(holdfast, name)
    await lease?.release()
    return lease === null ? [] : [lease.token]
  }
  const check = async (results: readonly unknown[]) => {
    const tokens = results
      .flat()
      .map(Number)
      .sort((a, b) => a - b)
    expect(new Set(tokens).size).toBe(tokens.length)
    expect(tokens[0]).toBeGreaterThan(before)
    expect(await observer.fencedLock(name).token()).toBe(tokens.at(-1))
  }
  return { slow: () => tokensOf(slow), fast: () => tokensOf(fast), check }
}

/** The slow process releases its shared hold while the fast one joins it. */
function joinerStays(join: Take, takeAll: Take): Race {
  return async ({ slow, fast, observer }, name) => {
    const lease = await join(slow, name)
    return {
      slow: async () => lease?.release(),
      fast: () => join(fast, name),
      check: async ([, joined]) => {
        expect(joined).not.toBeNull()
        expect(await takeAll(observer, name)).toBeNull()
      },
    }
  }
}

/** The slow process writes to its lease while the fast one takes the lock away from it. */
function successorStays(action: 'release' | 'extend'): Race {
  return async ({ slow, fast, observer }, name) => {
    // On SQLite, extending a lease without `leaseTime` would change more than its expiry, and miss the fast path.
    const lease = await slow.lock(name).acquire({ leaseTime: HOUR_MS })
    return {
      slow: () => Promise.allSettled([action === 'release' ? lease.release() : lease.extend(10 * HOUR_MS)]),
      fast: async () => {
        await fast.lock(name).forceRelease()
        return (await fast.lock(name).acquire()).owner
      },
      check: async ([, owner]) => {
        expect(await observer.lock(name).isHeldBy(String(owner))).toBe(true)
        expect(await observer.lock(name).remainingTime()).toBeLessThan(2 * HOUR_MS)
      },
    }
  }
}

const setLatch: Call = (holdfast, name) => holdfast.countDownLatch(name).trySetCount(3)

/** The races in which ZooKeeper, too, decides on what it has read before. */
export const RECORD_RACES: Readonly<Record<string, Race>> = {
  'one of two requests for two of three permits is granted': oneWins(permits(2, 3)),
  'one caller sets a latch': oneWins(setLatch),
  'both count-downs of a latch count': bothCount(
    (holdfast, name) => holdfast.countDownLatch(name).countDown(),
    (holdfast, name) => holdfast.countDownLatch(name).getCount(),
    1,
    setLatch,
  ),
  "one caller claims a job's first tick": oneWins(claimTick(1)),
  "one caller claims a job's next tick": oneWins(claimTick(2), claimTick(2), claimTick(1)),
  'one caller claims the next attempt at a tick': oneWins(
    replaceRun('failed'),
    replaceRun('failed'),
    replaceRun('', 'failed'),
  ),
}

/** The races for every kind of row. */
export const ROW_RACES: Readonly<Record<string, Race>> = {
  ...afterEachHistory('one caller gets a lock', lock, oneWins(lock)),
  ...afterEachHistory('one caller gets a mutex', mutex, oneWins(mutex)),
  ...afterEachHistory('one caller gets a fair lock', fair, oneWins(fair)),
  ...afterEachHistory('one caller gets a fenced lock', fenced, oneWins(fenced)),
  ...afterEachHistory('a writer and a reader exclude each other', write, oneWins(write, read)),
  ...afterEachHistory('a reader and a writer exclude each other', read, oneWins(read, write)),
  ...afterEachHistory('one caller gets the only permit', permits(1, 1), oneWins(permits(1, 1))),
  ...afterEachHistory(
    'one of two overlapping multi-locks is granted',
    multi(':a'),
    oneWins(multi(':a'), multi(':b')),
  ),
  ...afterEachHistory("one caller gets a semaphore's only permit", counted, oneWins(counted), [
    'new',
    'released',
  ]),
  ...afterEachHistory('fencing tokens are unique and increase', fenced, uniqueTokens, ['new', 'released']),
  'both permits are recorded': bothCount(
    permits(1, 3),
    (holdfast, name) => holdfast.permitSemaphore(name).available(),
    1,
  ),
  'both changes to a semaphore count': bothCount(
    (holdfast, name) => holdfast.semaphore(name).add(1),
    (holdfast, name) => holdfast.semaphore(name).available(),
    3,
    (holdfast, name) => holdfast.semaphore(name).trySet(1),
  ),
  "the last reader's release keeps a reader that has just joined": joinerStays(read, write),
  'the release of the last permit keeps one that has just been granted': joinerStays(
    permits(1, 2),
    permits(2, 2),
  ),
  "a release does not end the next holder's lease": successorStays('release'),
  "a renewal does not extend the next holder's lease": successorStays('extend'),
  ...RECORD_RACES,
}

/** A single attempt gives up on a row that stays locked for a second, as it does if the machine stalls. */
async function repeatWhileRowLocked(call: () => Promise<unknown>): Promise<unknown> {
  for (;;)
    try {
      return await call()
    } catch (error) {
      if (!String(error).includes('Another transaction keeps the row')) throw error
    }
}

/**
 * Declares a test for each race. It runs the race once for each of `sizes`, on that many names at a time, whose calls
 * then share statements.
 */
export function declareRaces(
  races: Readonly<Record<string, Race>>,
  stage: { readonly racers: () => Racers; readonly overtake: Overtake; readonly sizes: readonly number[] },
): void {
  for (const [title, race] of Object.entries(races))
    test(title, async () => {
      for (const length of stage.sizes) {
        const all = await Promise.all(Array.from({ length }, () => race(stage.racers(), crypto.randomUUID())))
        const results = { slow: [] as unknown[], fast: [] as unknown[] }
        const start = (side: 'slow' | 'fast') => async () =>
          (results[side] = await Promise.all(all.map((calls) => repeatWhileRowLocked(calls[side]))))
        await stage.overtake(start('slow'), start('fast'))
        for (const [i, { check }] of all.entries()) await check([results.slow[i], results.fast[i]])
      }
    })
}
