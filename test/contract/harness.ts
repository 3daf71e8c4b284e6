/** Where a contract is tried: an engine, its time, and what other programs see of it and do to it. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, onTestFinished, test } from 'vitest'
import type { CountingLock, ExclusiveLock, Holdfast, HoldfastOptions } from '../../src/index.js'
import type { Value } from '../support/resp.js'

/** The kinds of lock with one holder. */
export type LockKind = 'fair' | 'lock' | 'mutex' | 'fenced' | 'spin' | GroupKind | ReadWriteMode

/** The sides of a read/write lock. What many readers may do at once is no matter of the common suites. */
export type ReadWriteMode = 'read' | 'write'

/** Locks made of several, here of one: they keep all the promises that a single lock makes. */
export type GroupKind = 'multi' | 'red'

/** Those that re-enter, and count. */
export type CountingKind = Exclude<LockKind, 'mutex' | GroupKind>

/** What differs between the kinds, as a test sees it. */
export interface LockTraits {
  /** The key is a hash of owners and counts. */
  readonly storedAsHash: boolean
  /** Waiters are told of each release, and sleep until then. */
  readonly wokenByMessage: boolean
  /** Where releases are told, before the name. */
  readonly channelPrefix: string | undefined
}

const HASH_LOCK = { storedAsHash: true, wokenByMessage: true, channelPrefix: 'redisson_lock__channel' }

/** The traits of each kind. */
export const TRAITS: Readonly<Record<LockKind, LockTraits>> = {
  lock: HASH_LOCK,
  // Each waiter has a channel of its own.
  fair: { ...HASH_LOCK, channelPrefix: undefined },
  fenced: HASH_LOCK,
  spin: { storedAsHash: true, wokenByMessage: false, channelPrefix: undefined },
  multi: HASH_LOCK,
  red: HASH_LOCK,
  mutex: { storedAsHash: false, wokenByMessage: false, channelPrefix: 'holdfast_mutex__channel' },
  read: { ...HASH_LOCK, channelPrefix: 'redisson_rwlock' },
  write: { ...HASH_LOCK, channelPrefix: 'redisson_rwlock' },
}

/** What lies under the name of a lock that is held once. */
export function valueWhenHeld(kind: LockKind, owner: string): unknown {
  if (kind === 'read') return { mode: 'read', [owner]: 1 }
  if (kind === 'write') return { mode: 'write', [`${owner}:write`]: 1 }
  return TRAITS[kind].storedAsHash ? { [owner]: 1 } : owner
}

/** What lies there when another process has taken it: from readers, by writing. */
export function valueWhenStolen(kind: LockKind, owner: string): unknown {
  return valueWhenHeld(kind === 'read' ? 'write' : kind, owner)
}

/** What is stored under a name. */
export interface StoredEntry {
  /** Owner → count of a lock, the token of a mutex, or somebody's data. */
  readonly value: unknown
  /** -1: none. */
  readonly ttlMs: number
}

/** A real server, or several. */
export interface RedisAccess {
  /** Somebody else publishes and listens there too. */
  readonly hasSentinelTraffic: boolean
  /** The user may not run INFO, so different names do not share a script. */
  readonly hidesInfo?: boolean | undefined
  /** A command about a key, to the one that has it. */
  command(name: string, key: string, ...rest: readonly (string | number)[]): Promise<Value>
  /** A command to every one that takes writes. */
  onAllPrimaries(...args: readonly (string | number)[]): Promise<readonly Value[]>
  /** How many connections listen to a channel. */
  subscriberCount(channel: string): Promise<number>
  /** The channels that somebody listens to, in order. */
  channels(pattern: string): Promise<readonly string[]>
  /** Destroys the client of a Holdfast, as its user might. */
  destroyClient(holdfast: Holdfast): void
  /** A connected client for messages, closed when the test is finished; undefined where users can have none. */
  openSubscriber(): Promise<object | undefined>
  /** A second Holdfast on the same client. */
  newHoldfastOnSameClient(holdfast: Holdfast): Holdfast
}

/** A store that all Holdfasts of a world share, and its time. */
export interface Environment {
  /** Makes ready for so many Holdfasts at once. */
  prepare(count: number): Promise<void>
  /** The same as a Holdfast of another process; closed when the test is finished. */
  holdfast(options?: HoldfastOptions): Promise<Holdfast>
  now(): number
  /** Lets (at least) so many milliseconds pass. */
  advance(ms: number): Promise<void>
  /** Lets time pass until the promise settles. */
  settled<T>(promise: Promise<T>): Promise<T>
  /** Lets time pass until the condition holds. */
  until(condition: () => boolean | Promise<boolean>, what: string): Promise<void>
  /** How many operations were executed so far. */
  operationCount(): Promise<number>
  read(name: string): Promise<StoredEntry | undefined>
  /** Another program stores a list, or a hash that is no lock. */
  writeUnrelatedData(name: string, type: 'list' | 'hash'): Promise<void>
  /** Another process takes the lock, whoever has it, and tells nobody. */
  steal(name: string, owner: string, options: { kind: LockKind; ttlMs: number }): Promise<void>
  /** Removes the key and tells nobody. */
  remove(name: string): Promise<void>
  persist(name: string): Promise<void>
  readonly server: RedisAccess | undefined
  /** Ends the world. */
  end(): Promise<void>
}

type Cleanup = () => void | Promise<void>

const slowTestCleanups = new AsyncLocalStorage<Cleanup[]>()

/** Calls back when the running test is finished, also where several run at once. */
export function addCleanup(cleanup: Cleanup): void {
  const cleanups = slowTestCleanups.getStore()
  if (cleanups === undefined) onTestFinished(cleanup)
  else cleanups.push(cleanup)
}

async function withCleanups(body: () => Promise<void>): Promise<void> {
  const cleanups: Cleanup[] = []
  try {
    await slowTestCleanups.run(cleanups, body)
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup()
  }
}

/** Most take one or two. */
const HOLDFASTS_PER_TEST = 2
const SETUP_TIMEOUT_MS = 120_000
/** What each does first is to open connections: all at once, nobody would be answered in time. */
const START_STAGGER_MS = 20
/** More than these keep even a quick machine so busy that answers come too late. */
const MAX_CONCURRENT_TESTS = 16

/** What is known of a stage's world before it is opened. */
interface HarnessOptions {
  readonly realTime: boolean
  readonly cluster?: boolean | undefined
  /** Whether processes can tell each other of releases. @defaultValue true */
  readonly messages?: boolean | undefined
  /** Whether holds end with the session of their process, which only that process can end sooner. @defaultValue false */
  readonly sessions?: boolean | undefined
}

/** How many names were given out, in all worlds of a file: some things are told once for each name. */
let nameCount = 0

/** A world for all tests of a file, and shorthands for them. */
export class Harness {
  #env: Environment | undefined
  #slow: [name: string, body: () => Promise<void>][] = []
  /** Nobody can move its clock: nothing is exact there. */
  readonly realTime: boolean
  /** Keys have slots there. */
  readonly cluster: boolean
  /** Processes tell each other of releases; elsewhere they ask again and again. */
  readonly messages: boolean
  /**
   * Holds end with the session of their process. For how long one was taken is known there only, the end of each is told to
   * whoever waits, and hold counts are nobody else's affair.
   */
  readonly sessions: boolean

  constructor(open: () => Promise<Environment>, options: HarnessOptions) {
    const { realTime, cluster = false, messages = true, sessions = false } = options
    this.messages = messages
    this.sessions = sessions
    this.realTime = realTime
    this.cluster = cluster
    beforeAll(async () => {
      this.#env = await open()
    }, SETUP_TIMEOUT_MS)
    afterAll(async () => {
      await this.#env?.end()
      if (this.#slow.length > 0) throw new Error('slow tests were declared and never run')
    })
  }

  get env(): Environment {
    if (this.#env === undefined) throw new Error('outside of a test')
    return this.#env
  }

  /** The real server, for tests that run only where there is one. */
  get server(): RedisAccess {
    const { server } = this.env
    if (server === undefined) throw new Error('there is no server')
    return server
  }

  /** For how long a lease is sure, of this time. A session is proven for a part of its time-out, again and again. */
  guaranteedMs(ms: number): number {
    return this.sessions ? Math.min(ms, 18_000) : ms
  }

  /** Declares a test of messages between processes, where there are some. */
  testWithMessages(name: string, body: () => Promise<void>): void {
    if (this.messages) test(name, body)
  }

  /** Declares a test of locks that are keys: who has one, how often and until when is all written there. */
  testWithoutSessions(name: string, body: () => Promise<void>): void {
    if (!this.sessions) test(name, body)
  }

  /** Declares a test that waits for most of its time; see {@link declareSlowTests}. */
  slow(name: string, body: () => Promise<void>): void {
    this.#slow.push([name, body])
  }

  /** The slow tests declared before: in real time many run at once, so they must not look at the whole server. */
  declareSlowTests(): void {
    // Inside, since what stands in a describe before this one is collected just before this one.
    describe('in the course of time', () => {
      const slow = this.#slow
      this.#slow = []
      const runs: Promise<void>[] = []
      const running = new Map<string, Promise<void>>()
      beforeAll(async ({}, { tasks }) => {
        if (!this.realTime) return
        const chosen = slow.filter((_, i) => tasks[i]?.mode === 'run')
        await this.env.prepare(Math.min(chosen.length, MAX_CONCURRENT_TESTS) * HOLDFASTS_PER_TEST)
        for (const [i, [name, body]] of chosen.entries()) {
          const before = runs[i - MAX_CONCURRENT_TESTS]?.catch(() => undefined) ?? sleep(i * START_STAGGER_MS)
          const run = before.then(() => withCleanups(body))
          run.catch(() => undefined)
          runs.push(run)
          running.set(name, run)
        }
      }, SETUP_TIMEOUT_MS)
      for (const [name, body] of slow) test(name, () => running.get(name) ?? withCleanups(body))
    })
  }

  /** A name that no other test uses. */
  uniqueName(): string {
    nameCount += 1
    return `contract:${nameCount}`
  }
}

/** A stage for one kind of lock. */
export interface LockHarness {
  readonly harness: Harness
  readonly kind: LockKind
  /** A lock on a Holdfast of its own. */
  readonly newLock: (name: string, options?: HoldfastOptions) => Promise<ExclusiveLock>
}

/** The stage for one kind of lock. */
export function lockHarness(harness: Harness, kind: LockKind): LockHarness {
  const lock = async (name: string, options?: HoldfastOptions) =>
    lockOf(kind, await harness.env.holdfast(options), name)
  return { harness, kind, newLock: lock }
}

/**
 * For locks over servers of which none hangs. By itself an attempt waits for a member for a part of the lease time only,
 * and a single one fails where many tests begin at once.
 */
export const LONG_MEMBER_TIMEOUT = { memberTimeout: 10_000 } as const

/** The lock of a kind. */
export function lockOf(kind: LockKind, holdfast: Holdfast, name: string): ExclusiveLock {
  switch (kind) {
    case 'mutex':
      return holdfast.mutex(name)
    case 'multi':
      return holdfast.multiLock([holdfast.lock(name), holdfast.lock(name)])
    case 'red':
      return holdfast.redLock(name, [holdfast], LONG_MEMBER_TIMEOUT)
    default:
      return countingLockOf(kind, holdfast, name)
  }
}

/** The same for those that re-enter. */
export function countingLockOf(kind: CountingKind, holdfast: Holdfast, name: string): CountingLock {
  switch (kind) {
    case 'lock':
      return holdfast.lock(name)
    case 'fair':
      return holdfast.fairLock(name)
    case 'fenced':
      return holdfast.fencedLock(name)
    case 'spin':
      return holdfast.spinLock(name)
    case 'read':
      return holdfast.readWriteLock(name).read
    case 'write':
      return holdfast.readWriteLock(name).write
  }
}

/** A lease time that a test can wait for, and that is not over before the grant is answered, whatever else the machine does. */
export const SHORT_LEASE_MS = 600

/** An owner as another process would have one. */
export const OTHER_OWNER = '1c6e9b0a-0d7c-4f55-8a56-0f6c1f1f2f3f:57'

/** Closes it when the test is finished, and then what is under it. */
export function closeAfterTest(env: Environment, holdfast: Holdfast, after?: () => void): Holdfast {
  addCleanup(async () => {
    await env.settled(holdfast.close({ drain: 0 }))
    after?.()
  })
  return holdfast
}
