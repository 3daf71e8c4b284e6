/**
 * No caller starves: a waiter that is being overtaken is served before later callers.
 *
 * The tests count grants instead of measuring time. Each grant has a minimum duration, so a slow machine can only
 * lower the counts.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { describe, expect, test } from 'vitest'
import { newDelivery, type Topic } from '../../src/engine/engine.ts'
import type { AcquireWaitEvent, Holdfast, WaitOptions } from '../../src/index.ts'
import { engineOf, type DistantClient, type LatencyEnvironment } from './latency-environment.ts'

const HOLD_MS = 100
/** The guaranteed bound of one second, plus an allowance for a busy machine. */
const OVERTAKEN_MS = 4_000
/** A reservation lasts 2 s. This many refusals, `HOLD_MS` apart, would mean that it had to expire. */
const REFUSALS = 15
const TOTAL = { permits: 3 }

interface Grant {
  release(): Promise<unknown>
}

interface Acquirable {
  acquire(options?: WaitOptions): Promise<Grant>
  tryAcquire(options?: WaitOptions): Promise<Grant | null>
}

type Make = (holdfast: Holdfast, name: string) => Acquirable

/** One kind of request for a lock or semaphore. */
interface Request {
  readonly make: Make
  readonly family: Topic['family']
  /** ZooKeeper does not offer the object. */
  readonly unordered?: true
}

function permitsOf(type: 'semaphore' | 'permitSemaphore', count: number): Request {
  const make: Make = (holdfast, name) => {
    const semaphore = holdfast[type](name, TOTAL)
    return {
      acquire: (options) => semaphore.acquire(count, options),
      tryAcquire: (options) => semaphore.tryAcquire(count, options),
    }
  }
  return { make, family: 'semaphore', ...(type === 'semaphore' ? { unordered: true } : {}) }
}

const withLeaseTime: Make = (holdfast, name) => {
  const lock = holdfast.lock(name)
  return {
    acquire: (options) => lock.acquire({ ...options, leaseTime: 60_000 }),
    tryAcquire: (options) => lock.tryAcquire({ ...options, leaseTime: 60_000 }),
  }
}

const REQUESTS = {
  'leased lock': { make: withLeaseTime, family: 'lock' },
  lock: { make: (holdfast, name) => holdfast.lock(name), family: 'lock' },
  'fair lock': { make: (holdfast, name) => holdfast.fairLock(name), family: 'lock' },
  'fenced lock': { make: (holdfast, name) => holdfast.fencedLock(name), family: 'lock' },
  'spin lock': { make: (holdfast, name) => holdfast.spinLock(name), family: 'lock', unordered: true },
  mutex: { make: (holdfast, name) => holdfast.mutex(name), family: 'mutex', unordered: true },
  read: { make: (holdfast, name) => holdfast.readWriteLock(name).read, family: 'read-write' },
  write: { make: (holdfast, name) => holdfast.readWriteLock(name).write, family: 'read-write' },
  'one permit': permitsOf('semaphore', 1),
  'two permits': permitsOf('semaphore', 2),
  'all permits': permitsOf('semaphore', 3),
  'one leased permit': permitsOf('permitSemaphore', 1),
  'two leased permits': permitsOf('permitSemaphore', 2),
  'all leased permits': permitsOf('permitSemaphore', 3),
} satisfies Record<string, Request>

type RequestName = keyof typeof REQUESTS

const requestOf = (name: RequestName): Request => REQUESTS[name]

/** A waiter that competes with rivals acquiring in a loop. */
interface ContentionCase {
  readonly waiter: RequestName
  readonly rival: RequestName
  /** How many callers each rival process has. */
  readonly callers: readonly number[]
  /** How many rivals can hold at once. @defaultValue 1 */
  readonly width?: number
  /** Locks are handed over within a process only after short holds. @defaultValue `HOLD_MS` */
  readonly holdMs?: number
}

const CONTENTION_CASES: readonly ContentionCase[] = [
  { waiter: 'lock', rival: 'lock', callers: [1] },
  { waiter: 'lock', rival: 'lock', callers: [3], holdMs: 4 },
  { waiter: 'leased lock', rival: 'leased lock', callers: [3], holdMs: 4 },
  { waiter: 'fair lock', rival: 'fair lock', callers: [2] },
  { waiter: 'fenced lock', rival: 'fenced lock', callers: [2], holdMs: 4 },
  { waiter: 'fenced lock', rival: 'fenced lock', callers: [2, 1] },
  { waiter: 'spin lock', rival: 'spin lock', callers: [1] },
  { waiter: 'mutex', rival: 'mutex', callers: [1] },
  { waiter: 'write', rival: 'write', callers: [2] },
  { waiter: 'write', rival: 'read', callers: [2, 1], width: 3 },
  { waiter: 'read', rival: 'write', callers: [2] },
  { waiter: 'one permit', rival: 'all permits', callers: [2] },
  { waiter: 'all permits', rival: 'one permit', callers: [2, 1], width: 3 },
  { waiter: 'one leased permit', rival: 'all leased permits', callers: [2] },
  { waiter: 'all leased permits', rival: 'one leased permit', callers: [2, 1], width: 3 },
]

/** A request for the whole object, and one for a share of it. */
const SHARED = [
  { large: 'write', small: 'read' },
  { large: 'all permits', small: 'one permit' },
  { large: 'all leased permits', small: 'one leased permit' },
] as const

/** A request that leaves one permit free, so that small requests keep changing the semaphore while it waits. */
const PARTIAL = [
  { large: 'two permits', small: 'one permit' },
  { large: 'two leased permits', small: 'one leased permit' },
] as const

/** The options that adapt the suite to a store. */
export interface StarvationOptions {
  readonly open: () => LatencyEnvironment
  /** Rivals may overtake for as many grants as fit into this time. @defaultValue `OVERTAKEN_MS` */
  readonly overtakenMs?: number
  /** Locks are queues of nodes and have no reservation, as on ZooKeeper. */
  readonly ordered?: boolean
  /** Runs the tests side by side, which saves time on the system clock. */
  readonly concurrent?: boolean
  /** Selects the tests by the request that waits. @defaultValue all */
  readonly only?: (waiter: RequestName) => boolean
}

let nameCount = 0
const newName = () => `starvation:${(nameCount += 1)}`

/** Declares the starvation tests for one store. */
export function starvationSuite(options: StarvationOptions): void {
  const { open, ordered = false, concurrent = false, only = () => true } = options
  const applies = (name: RequestName) => only(name) && !(ordered && requestOf(name).unordered === true)
  /** Declares a test that runs in a new environment. */
  const scenario = (title: string, body: (env: LatencyEnvironment) => Promise<void>): void => {
    test(title, { timeout: 120_000 }, async () => {
      await using env = open()
      await env.run(body(env))
    })
  }
  // The slowest tests start first.
  describe('starvation freedom', { concurrent }, () => {
    for (const pair of SHARED.filter(({ large }) => applies(large))) declareTimeouts(scenario, pair)
    for (const pair of PARTIAL.filter(({ large }) => applies(large))) declareSlowAttempt(scenario, pair)
    for (const pair of PARTIAL.filter(({ large }) => applies(large))) declareSimultaneous(scenario, pair)
    for (const pair of SHARED.filter(({ large }) => applies(large))) declareShared(scenario, pair, ordered)
    if (applies('write')) declareBacklog(scenario, options)
    for (const contention of CONTENTION_CASES.filter(({ waiter }) => applies(waiter)))
      declareContention(scenario, contention, options)
    for (const name of ['lock', 'fenced lock', 'mutex', 'write', 'one permit', 'one leased permit'] as const)
      if (applies(name) && (!ordered || name === 'one leased permit')) declareSingleAttempt(scenario, name)
    if (!ordered) declareReentry(scenario, applies)
  })
}

type Scenario = (title: string, body: (env: LatencyEnvironment) => Promise<void>) => void

function declareContention(
  scenario: Scenario,
  contention: ContentionCase,
  { overtakenMs = OVERTAKEN_MS }: StarvationOptions,
): void {
  const { waiter, rival, callers, width = 1, holdMs = HOLD_MS } = contention
  const limit = (width * overtakenMs) / holdMs
  const count = async (env: LatencyEnvironment, own: boolean): Promise<number> => {
    const name = newName()
    const processes = await Promise.all(callers.map(() => env.near()))
    const holdfast = (own ? processes[0] : undefined) ?? (await env.distant()).holdfast
    const rivals = processes.flatMap((process, i) =>
      Array.from({ length: callers[i] ?? 0 }, () => requestOf(rival).make(process, name)),
    )
    const object = requestOf(waiter).make(holdfast, name)
    const warmUp = async () => (await object.acquire()).release()
    return countOvertakingGrants(env, { waiter: object, rivals, limit, holdMs, warmUp })
  }
  const beside = `while rivals acquire '${rival}' in a loop (callers: ${callers.join(' + ')}, ${holdMs} ms each)`
  scenario(`a high-latency waiter for '${waiter}' is served ${beside}`, async (env) => {
    expect(await count(env, false)).toBeLessThan(limit)
  })
  if (waiter === rival) return
  scenario(`a waiter for '${waiter}' in a rival's process is served ${beside}`, async (env) => {
    expect(await count(env, true)).toBeLessThan(limit)
  })
}

/**
 * On SQL and ZooKeeper an attempt takes several round trips, so the waiter refreshes its reservation while the attempt
 * is in progress.
 */
function declareSlowAttempt(scenario: Scenario, { large, small }: (typeof PARTIAL)[number]): void {
  const [oneWayMs, holdMs] = [100, 40]
  // Allows for the usual bound and for 20 round trips. The manual adds three attempts of up to eight each.
  const limit = (OVERTAKEN_MS + 20 * 2 * oneWayMs) / holdMs
  scenario(
    `a waiter for '${large}' with slow attempts is not refused by its own reservation`,
    async (env) => {
      const name = newName()
      const [distant, ...processes] = await Promise.all([env.distant(oneWayMs), env.near(), env.near()])
      const waiter = requestOf(large).make(distant.holdfast, name)
      const rivals = processes.map((process) => requestOf(small).make(process, name))
      const warmUp = async () => (await waiter.acquire()).release()
      expect(await countOvertakingGrants(env, { waiter, rivals, limit, holdMs, warmUp })).toBeLessThan(limit)
    },
  )
}

/** On ZooKeeper, callers that read the semaphore at the same time all find the same permit unreserved. */
function declareSimultaneous(scenario: Scenario, { large, small }: (typeof PARTIAL)[number]): void {
  scenario(`simultaneous requests for '${small}' leave a reservation for '${large}' intact`, async (env) => {
    const [name, request] = [newName(), requestOf(small)]
    const processes = await Promise.all([env.near(), env.near(), env.near()])
    const rivals = processes.map((process) => request.make(process, name))
    for (const rival of rivals) await (await rival.acquire()).release()
    await reserveForDeadWaiter(env, { ...request, permits: 2 }, name)
    const controller = new AbortController()
    const calls = rivals.map((rival) => rival.acquire({ signal: controller.signal }))
    await Promise.any(calls)
    await env.sleep(HOLD_MS)
    controller.abort()
    const outcomes = await Promise.allSettled(calls)
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
  })
}

function declareBacklog(
  scenario: Scenario,
  { ordered = false, overtakenMs = OVERTAKEN_MS }: StarvationOptions,
): void {
  const backlog = 25
  // In a queue of nodes each process has one node at a time, so processes alternate. The rival is also served
  // while the next node is being created, which the usual allowance covers.
  const limit = (ordered ? backlog : 0) + overtakenMs / HOLD_MS
  scenario(
    `all ${backlog} callers in a high-latency process are served while a rival acquires in a loop`,
    async (env) => {
      const name = newName()
      const [near, distant] = await Promise.all([env.near(), env.distant()])
      const lock = distant.holdfast.lock(name)
      // Too long for a hand-over within the process.
      const turn = () => lock.using(() => env.sleep(15))
      const all = {
        acquire: async () => {
          await Promise.all(Array.from({ length: backlog }, turn))
          return { release: () => Promise.resolve() }
        },
      }
      const race = { waiter: all, rivals: [near.lock(name)], limit, holdMs: HOLD_MS, warmUp: turn }
      expect(await countOvertakingGrants(env, race)).toBeLessThan(limit)
    },
  )
}

interface Race {
  readonly waiter: Pick<Acquirable, 'acquire'>
  readonly rivals: readonly Acquirable[]
  readonly limit: number
  readonly holdMs: number
  /** Opens the waiter's connections, and creates what the object needs on the server. */
  readonly warmUp: () => Promise<unknown>
}

/** Counts the rivals' grants while the waiter waits. The rivals stop at the limit. */
async function countOvertakingGrants(
  env: LatencyEnvironment,
  { waiter, rivals, limit, holdMs, warmUp }: Race,
): Promise<number> {
  await warmUp()
  let [grants, served] = [0, false]
  const loops = rivals.map(async (rival, i) => {
    // Staggered, so that shared holds overlap.
    await env.sleep((i * holdMs) / rivals.length)
    while (!served && grants < limit) {
      const grant = await rival.acquire()
      grants += 1
      await env.sleep(holdMs)
      await grant.release()
    }
  })
  const waiting = async (): Promise<number> => {
    while (grants <= rivals.length) await env.sleep(holdMs / 3)
    grants = 0
    const grant = await waiter.acquire()
    const overtaken = grants
    served = true
    await grant.release()
    return overtaken
  }
  const [overtaken] = await Promise.all([waiting(), ...loops])
  return overtaken
}

/** A large request that waits for a long hold, and has begun to hold back small ones. */
interface Standoff {
  readonly name: string
  /** The process of the long hold. */
  readonly holder: Holdfast
  readonly hold: Grant
  /** A small request in a third process. */
  readonly newcomer: Acquirable
  readonly distant: DistantClient
  readonly waiting: Promise<Grant | undefined>
  readonly giveUp: () => void
}

async function standoff(
  env: LatencyEnvironment,
  { large, small }: (typeof SHARED)[number],
): Promise<Standoff> {
  const name = newName()
  const [holder, other, distant] = await Promise.all([env.near(), env.near(), env.distant()])
  const hold = await requestOf(small).make(holder, name).acquire()
  const controller = new AbortController()
  let failure: unknown
  const waiting = requestOf(large)
    .make(distant.holdfast, name)
    .acquire({ signal: controller.signal })
    .catch((error: unknown) => {
      failure = error
      return undefined
    })
  const newcomer = requestOf(small).make(other, name)
  for (let overtaken = 0; ; overtaken++) {
    expect(failure).toBeUndefined()
    expect(overtaken, 'grants that overtook the large request').toBeLessThan(100)
    const grant = await newcomer.acquire({ waitTime: 0 }).catch((error: unknown) => error as Error)
    if (grant instanceof Error) {
      expect(grant.message).toContain('reserved for an earlier caller')
      break
    }
    await env.sleep(HOLD_MS)
    await grant.release()
  }
  return { name, holder, hold, newcomer, distant, waiting, giveUp: () => controller.abort() }
}

function declareTimeouts(scenario: Scenario, { large, small }: (typeof SHARED)[number]): void {
  // Long enough to outweigh the 5 s for which a writer on ZooKeeper holds back readers at first.
  const tries = 150
  scenario(
    `behind a long hold, waiters for '${large}' that keep timing out let most requests for '${small}' in`,
    async (env) => {
      const name = newName()
      const [holder, other, ...processes] = await Promise.all([
        env.near(),
        env.near(),
        env.near(),
        env.near(),
      ])
      await requestOf(small).make(holder, name).acquire()
      let isRunning = true
      const waiters = processes.map(async (process, i) => {
        const object = requestOf(large).make(process, name)
        await env.sleep(i * 900)
        while (isRunning) expect(await object.tryAcquire({ waitTime: 1_800 })).toBeNull()
      })
      const newcomer = requestOf(small).make(other, name)
      let served = 0
      for (let i = 0; i < tries; i++) {
        const grant = await newcomer.tryAcquire()
        if (grant !== null) served += 1
        await Promise.all([grant?.release(), env.sleep(HOLD_MS)])
      }
      isRunning = false
      await Promise.all(waiters)
      expect(served).toBeGreaterThanOrEqual(tries / 2)
      expect(served, 'the waiters never held anybody back').toBeLessThan(tries)
    },
  )
}

function declareShared(scenario: Scenario, pair: (typeof SHARED)[number], ordered: boolean): void {
  const { large, small } = pair
  scenario(
    `a waiter for '${large}' eventually admits a request for '${small}' that the holder depends on`,
    async (env) => {
      const { hold, newcomer, waiting } = await standoff(env, pair)
      await (await newcomer.acquire()).release()
      await hold.release()
      expect(await waiting).toBeDefined()
    },
  )

  scenario(`an aborted waiter for '${large}' stops blocking smaller requests`, async (env) => {
    const { newcomer, waiting, giveUp } = await standoff(env, pair)
    giveUp()
    expect(await waiting).toBeUndefined()
    for (let refusals = 0; (await newcomer.tryAcquire()) === null; refusals++) {
      expect(refusals).toBeLessThan(REFUSALS)
      await env.sleep(HOLD_MS)
    }
  })

  // A dead writer's queue node lasts as long as its session.
  if (!ordered || large !== 'write')
    scenario(`a crashed waiter for '${large}' stops blocking smaller requests`, async (env) => {
      const { newcomer, distant } = await standoff(env, pair)
      distant.fail()
      // Shorter than a ZooKeeper session, whose end would also remove the reservation.
      expect(await newcomer.tryAcquire({ waitTime: 25_000 })).not.toBeNull()
    })

  if (large !== 'write') {
    scenario(
      `a request for '${small}' overtakes a waiter for '${large}' only from the same process`,
      async (env) => {
        const { name, hold, newcomer, distant, waiting } = await standoff(env, pair)
        const local = requestOf(small).make(distant.holdfast, name)
        // Unless the reservation admits local callers, a local grant needs a gap that also admits the other
        // process.
        for (let [turns, exclusive] = [0, 0]; exclusive < 3; turns++) {
          expect(turns, 'local grants').toBeLessThan(150)
          const grant = await local.acquire()
          const other = await newcomer.tryAcquire()
          exclusive = other === null ? exclusive + 1 : 0
          await Promise.all([grant.release(), other?.release()])
        }
        await hold.release()
        expect(await waiting).toBeDefined()
      },
    )
    return
  }
  scenario('a reader can re-enter while a waiting writer blocks other readers', async (env) => {
    const { name, holder, hold, waiting } = await standoff(env, pair)
    const nested = await holder.readWriteLock(name).read.tryAcquire({ within: hold as never })
    expect(nested).not.toBeNull()
    await nested?.release()
    await hold.release()
    expect(await waiting).toBeDefined()
  })
}

/** Writes the reservation of a waiter that then died. It lasts longer than the test. */
async function reserveForDeadWaiter(
  env: LatencyEnvironment,
  { family, permits = Number.MAX_SAFE_INTEGER }: Request & { readonly permits?: number },
  name: string,
): Promise<void> {
  const terms = { id: crypto.randomUUID(), waitedMs: 600_000, permits, ttlMs: 600_000 }
  const engine = engineOf(await env.near())
  const reply = await engine.execute({ op: 'reservation.set', family, name, ...terms }, newDelivery())
  expect(reply.outcome).toBe('ours')
}

/** Whether the first attempt of a waiting call is refused. The call is aborted then. */
async function hasToWait(object: Acquirable, name: string): Promise<boolean> {
  const controller = new AbortController()
  const onWait = (event: unknown): void => {
    if ((event as AcquireWaitEvent).lock === name) controller.abort()
  }
  subscribe('holdfast:acquire:wait', onWait)
  await object.acquire({ signal: controller.signal }).catch(() => undefined)
  unsubscribe('holdfast:acquire:wait', onWait)
  return controller.signal.aborted
}

function declareSingleAttempt(scenario: Scenario, which: RequestName): void {
  scenario(`a single attempt for '${which}' ignores a reservation while nothing is held`, async (env) => {
    const [name, request] = [newName(), requestOf(which)]
    const object = request.make(await env.near(), name)
    await (await object.acquire()).release()
    await reserveForDeadWaiter(env, request, name)
    expect(await hasToWait(object, name)).toBe(true)
    expect(await object.tryAcquire({ waitTime: 0 })).not.toBeNull()
  })
}

function declareReentry(scenario: Scenario, applies: (name: RequestName) => boolean): void {
  for (const which of (['lock', 'fenced lock', 'read', 'write'] as const).filter(applies))
    scenario(`a reservation does not block re-entry of '${which}'`, async (env) => {
      const name = newName()
      const holdfast = await env.near()
      const lock = REQUESTS[which].make(holdfast, name)
      await lock.using(async (within) => {
        await reserveForDeadWaiter(env, REQUESTS[which], name)
        expect(await lock.using({ within, waitTime: 0 }, () => 'entered')).toBe('entered')
        if (which !== 'write') return
        const { read } = holdfast.readWriteLock(name)
        expect(await read.using({ within, waitTime: 0 }, () => 'entered')).toBe('entered')
      })
    })
}
