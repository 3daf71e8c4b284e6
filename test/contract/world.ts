/** Where a contract is tried: an engine, its time, and what other programs see of it and do to it. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, onTestFinished, test } from 'vitest'
import type { CountingLock, ExclusiveLock, Holdfast, HoldfastOptions } from '../../src/index.js'
import type { Value } from '../support/resp.js'

/** The kinds of lock with one holder. */
export type Kind = 'fair' | 'lock' | 'mutex' | 'fenced' | 'spin' | GroupKind | Side

/** The sides of a read/write lock. What many readers may do at once is no matter of the common suites. */
export type Side = 'read' | 'write'

/** Locks made of several, here of one: they keep all the promises that a single lock makes. */
export type GroupKind = 'multi' | 'red'

/** Those that re-enter, and count. */
export type CountingKind = Exclude<Kind, 'mutex' | GroupKind>

/** What differs between the kinds, as a test sees it. */
export interface Traits {
  /** The key is a hash of owners and counts. */
  readonly hash: boolean
  /** Waiters are told of each release, and sleep until then. */
  readonly told: boolean
  /** Where releases are told, before the name. */
  readonly channel: string | undefined
}

const HASH = { hash: true, told: true, channel: 'redisson_lock__channel' }

/** The traits of each kind. */
export const TRAITS: Readonly<Record<Kind, Traits>> = {
  lock: HASH,
  // Each waiter has a channel of its own.
  fair: { ...HASH, channel: undefined },
  fenced: HASH,
  spin: { hash: true, told: false, channel: undefined },
  multi: HASH,
  red: HASH,
  mutex: { hash: false, told: false, channel: 'holdfast_mutex__channel' },
  read: { ...HASH, channel: 'redisson_rwlock' },
  write: { ...HASH, channel: 'redisson_rwlock' },
}

/** What lies under the name of a lock that is held once. */
export function heldAs(kind: Kind, owner: string): unknown {
  if (kind === 'read') return { mode: 'read', [owner]: 1 }
  if (kind === 'write') return { mode: 'write', [`${owner}:write`]: 1 }
  return TRAITS[kind].hash ? { [owner]: 1 } : owner
}

/** What lies there when another process has taken it: from readers, by writing. */
export function takenAs(kind: Kind, owner: string): unknown {
  return heldAs(kind === 'read' ? 'write' : kind, owner)
}

/** What is stored under a name. */
export interface Stored {
  /** Owner → count of a lock, the token of a mutex, or somebody's data. */
  readonly value: unknown
  /** -1: none. */
  readonly ttlMs: number
}

/** A real server, or several. */
export interface RealServer {
  /** Somebody else publishes and listens there too. */
  readonly chatty: boolean
  /** The user may not run INFO, so different names do not share a script. */
  readonly hidesInfo?: boolean | undefined
  /** A command about a key, to the one that has it. */
  command(name: string, key: string, ...rest: readonly (string | number)[]): Promise<Value>
  /** A command to every one that takes writes. */
  everywhere(...words: readonly (string | number)[]): Promise<readonly Value[]>
  /** How many connections listen to a channel. */
  listeners(channel: string): Promise<number>
  /** The channels that somebody listens to, in order. */
  channels(pattern: string): Promise<readonly string[]>
  /** Destroys the client of a Holdfast, as its user might. */
  cut(holdfast: Holdfast): void
  /** A connected client for messages, closed when the test is finished; undefined where users can have none. */
  forMessages(): Promise<object | undefined>
  /** A second Holdfast on the same client. */
  again(holdfast: Holdfast): Holdfast
}

/** A store that all Holdfasts of a world share, and its time. */
export interface World {
  /** Makes ready for so many Holdfasts at once. */
  prepare(count: number): Promise<void>
  /** The same as a Holdfast of another process; closed when the test is finished. */
  holdfast(options?: HoldfastOptions): Promise<Holdfast>
  now(): number
  /** Lets (at least) so many milliseconds pass. */
  pass(ms: number): Promise<void>
  /** Lets time pass until the promise settles. */
  settled<T>(promise: Promise<T>): Promise<T>
  /** Lets time pass until the condition holds. */
  until(condition: () => boolean | Promise<boolean>, what: string): Promise<void>
  /** How many operations were executed so far. */
  operations(): Promise<number>
  read(name: string): Promise<Stored | undefined>
  /** Another program stores a list, or a hash that is no lock. */
  storeData(name: string, type: 'list' | 'hash'): Promise<void>
  /** Another process takes the lock, whoever has it, and tells nobody. */
  take(name: string, owner: string, terms: { kind: Kind; ttlMs: number }): Promise<void>
  /** Removes the key and tells nobody. */
  remove(name: string): Promise<void>
  persist(name: string): Promise<void>
  readonly server: RealServer | undefined
  /** Ends the world. */
  end(): Promise<void>
}

type Ending = () => void | Promise<void>

const slowEndings = new AsyncLocalStorage<Ending[]>()

/** Calls back when the running test is finished, also where several run at once. */
export function atEnd(ending: Ending): void {
  const endings = slowEndings.getStore()
  if (endings === undefined) onTestFinished(ending)
  else endings.push(ending)
}

async function withEndings(body: () => Promise<void>): Promise<void> {
  const endings: Ending[] = []
  try {
    await slowEndings.run(endings, body)
  } finally {
    for (const ending of endings.reverse()) await ending()
  }
}

/** Most take one or two. */
const HOLDFASTS_A_TEST = 2
const PREPARED_WITHIN_MS = 120_000
/** What each does first is to open connections: all at once, nobody would be answered in time. */
const BETWEEN_STARTS_MS = 20
/** More than these keep even a quick machine so busy that answers come too late. */
const AT_ONCE = 16

/** What is known of a stage's world before it is opened. */
interface StageTraits {
  readonly realTime: boolean
  readonly cluster?: boolean | undefined
  /** Whether processes can tell each other of releases. @defaultValue true */
  readonly messages?: boolean | undefined
  /** Whether holds end with the session of their process, which only that process can end sooner. @defaultValue false */
  readonly sessions?: boolean | undefined
}

/** How many names were given out, in all worlds of a file: some things are told once for each name. */
let names = 0

/** A world for all tests of a file, and shorthands for them. */
export class Stage {
  #world: World | undefined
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

  constructor(open: () => Promise<World>, traits: StageTraits) {
    const { realTime, cluster = false, messages = true, sessions = false } = traits
    this.messages = messages
    this.sessions = sessions
    this.realTime = realTime
    this.cluster = cluster
    beforeAll(async () => {
      this.#world = await open()
    }, PREPARED_WITHIN_MS)
    afterAll(async () => {
      await this.#world?.end()
      if (this.#slow.length > 0) throw new Error('slow tests were declared and never run')
    })
  }

  get world(): World {
    if (this.#world === undefined) throw new Error('outside of a test')
    return this.#world
  }

  /** The real server, for tests that run only where there is one. */
  get server(): RealServer {
    const { server } = this.world
    if (server === undefined) throw new Error('there is no server')
    return server
  }

  /** For how long a lease is sure, of this time. A session is proven for a part of its time-out, again and again. */
  sure(ms: number): number {
    return this.sessions ? Math.min(ms, 18_000) : ms
  }

  /** Declares a test of messages between processes, where there are some. */
  told(name: string, body: () => Promise<void>): void {
    if (this.messages) test(name, body)
  }

  /** Declares a test of locks that are keys: who has one, how often and until when is all written there. */
  keyed(name: string, body: () => Promise<void>): void {
    if (!this.sessions) test(name, body)
  }

  /** Declares a test that waits for most of its time; see {@link slowTests}. */
  slow(name: string, body: () => Promise<void>): void {
    this.#slow.push([name, body])
  }

  /** The slow tests declared before: in real time many run at once, so they must not look at the whole server. */
  slowTests(): void {
    // Inside, since what stands in a describe before this one is collected just before this one.
    describe('in the course of time', () => {
      const slow = this.#slow
      this.#slow = []
      const lanes: Promise<void>[] = []
      const running = new Map<string, Promise<void>>()
      beforeAll(async ({}, { tasks }) => {
        if (!this.realTime) return
        const chosen = slow.filter((_, i) => tasks[i]?.mode === 'run')
        await this.world.prepare(Math.min(chosen.length, AT_ONCE) * HOLDFASTS_A_TEST)
        for (const [i, [name, body]] of chosen.entries()) {
          const before = lanes[i - AT_ONCE]?.catch(() => undefined) ?? sleep(i * BETWEEN_STARTS_MS)
          const run = before.then(() => withEndings(body))
          run.catch(() => undefined)
          lanes.push(run)
          running.set(name, run)
        }
      }, PREPARED_WITHIN_MS)
      for (const [name, body] of slow) test(name, () => running.get(name) ?? withEndings(body))
    })
  }

  /** A name that no other test uses. */
  name(): string {
    names += 1
    return `contract:${names}`
  }
}

/** A stage for one kind of lock. */
export interface KindStage {
  readonly stage: Stage
  readonly kind: Kind
  /** A lock on a Holdfast of its own. */
  readonly lock: (name: string, options?: HoldfastOptions) => Promise<ExclusiveLock>
}

/** The stage for one kind of lock. */
export function forKind(stage: Stage, kind: Kind): KindStage {
  const lock = async (name: string, options?: HoldfastOptions) =>
    lockOf(kind, await stage.world.holdfast(options), name)
  return { stage, kind, lock }
}

/**
 * For locks over servers of which none hangs. By itself an attempt waits for a member for a part of the lease time only,
 * and a single one fails where many tests begin at once.
 */
export const PATIENT = { memberTimeout: 10_000 } as const

/** The lock of a kind. */
export function lockOf(kind: Kind, holdfast: Holdfast, name: string): ExclusiveLock {
  switch (kind) {
    case 'mutex':
      return holdfast.mutex(name)
    case 'multi':
      return holdfast.multiLock([holdfast.lock(name), holdfast.lock(name)])
    case 'red':
      return holdfast.redLock(name, [holdfast], PATIENT)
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
export const BRIEF_MS = 600

/** An owner as another process would have one. */
export const STRANGER = '1c6e9b0a-0d7c-4f55-8a56-0f6c1f1f2f3f:57'

/** Closes it when the test is finished, and then what is under it. */
export function closeLater(world: World, holdfast: Holdfast, after?: () => void): Holdfast {
  atEnd(async () => {
    await world.settled(holdfast.close({ drain: 0 }))
    after?.()
  })
  return holdfast
}
