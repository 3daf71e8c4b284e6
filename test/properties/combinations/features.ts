/** The objects, options and ways to obtain a lease that `combinations.full.test.ts` crosses. */
import assert from 'node:assert/strict'
import {
  constantBackoff,
  type AcquireOptions,
  type ExclusiveLock,
  type Holdfast,
  type HoldfastOptions,
  type Lease,
} from '../../../src/index.ts'

/** What the options promise. All times are multiples of 500 ms, which exceeds the allowance for clock drift. */
export const DEFAULT_EFFECT = {
  ttl: 3_000,
  renewed: true,
  minHold: 0,
  minHoldOnError: true,
  maxHold: Infinity,
}

export interface Option {
  readonly call?: AcquireOptions
  readonly instance?: HoldfastOptions
  readonly effect?: Partial<typeof DEFAULT_EFFECT>
}

/** Where two rows contradict each other, the lower one wins. */
export const OPTIONS: readonly Option[] = [
  {},
  { instance: { handOff: false } },
  { instance: { keyPrefix: 'app:' } },
  { instance: { nesting: 'context' } },
  { instance: { lockWatchdogTimeout: 6_000 }, effect: { ttl: 6_000 } },
  { instance: { defaults: { leaseTime: 2_500 } }, effect: { ttl: 2_500, renewed: false } },
  { instance: { maxHold: 5_000 }, effect: { maxHold: 5_000 } },
  { call: { leaseTime: 2_000 }, effect: { ttl: 2_000, renewed: false } },
  { call: { leaseTime: 4_500, renew: true }, effect: { ttl: 4_500, renewed: true } },
  { call: { maxHold: 1_500 }, effect: { maxHold: 1_500 } },
  { call: { minHold: 2_000 }, effect: { minHold: 2_000 } },
  { call: { minHold: 2_000, minHoldOnError: false }, effect: { minHold: 2_000, minHoldOnError: false } },
  { call: { preemptible: true } },
]

/** One instance for each store. */
export type Process = readonly [Holdfast, ...Holdfast[]]

/** A plain semaphore has no lease. */
type Work = (lease?: Lease) => Promise<void>

/** Obtains the object, does the work and releases. Rejects if the work fails or the lease is lost. */
export interface Way {
  /** How Holdfast sees the work: as a callback after which it releases, as that of `lease.run`, or not at all. */
  readonly style: 'using' | 'run' | 'bare'
  readonly hold: (process: Process, options: AcquireOptions, work: Work) => Promise<unknown>
}

export interface Subject {
  readonly ways: Readonly<Record<string, Way>>
  /** The object that excludes this one. */
  readonly opponent: (process: Process) => {
    tryAcquire(options?: AcquireOptions): Promise<{ release(): Promise<unknown> } | null>
  }
  /** The options, and the abilities `wait`, `lease` and `fixed lease`, that the object does not have according to the manual. */
  readonly lacks: readonly string[]
  readonly furtherStores?: readonly string[]
  readonly steal?: (process: Process) => Promise<unknown>
  readonly reenter?: (process: Process) => ExclusiveLock
}

const waitTime = 60_000
const RUN_LACKS = ['minHold', 'preemptible']
const LEASE_OPTIONS = [...RUN_LACKS, 'leaseTime', 'maxHold', 'defaults']

const plain = ([holdfast]: Process) => holdfast.lock('a')
const fenced = ([holdfast]: Process) => holdfast.fencedLock('a')
const read = ([holdfast]: Process) => holdfast.readWriteLock('a').read
const write = ([holdfast]: Process) => holdfast.readWriteLock('a').write
const red = (process: Process) => process[0].redLock('a', process)
const permits = ([holdfast]: Process) => holdfast.permitSemaphore('a', { permits: 1 })
const semaphore = ([holdfast]: Process) => holdfast.semaphore('a', { permits: 1 })
const multi = (member: (process: Process) => ExclusiveLock) => (process: Process) =>
  process[0].multiLock([member(process), process[0].lock('b')])

export const OBJECTS: Readonly<Record<string, Subject>> = {
  lock: lock(plain),
  'fair lock': lock(([holdfast]) => holdfast.fairLock('a')),
  'fenced lock': lock(fenced),
  'spin lock': lock(([holdfast]) => holdfast.spinLock('a', { backoff: constantBackoff(500) }), 'preemptible'),
  mutex: lock(([holdfast]) => holdfast.mutex('a'), 'within'),
  'read lock': { ...lock(read, 'renew', 'preemptible'), opponent: write },
  'write lock': lock(write, 'preemptible'),
  'red lock': { ...lock(red, 'preemptible'), furtherStores: ['second', 'third'] },
  'multi-lock': lock(multi(plain), 'preemptible'),
  'multi-lock with a read lock': { ...lock(multi(read), 'renew', 'preemptible'), opponent: write },
  'multi-lock with a red lock': { ...lock(multi(red), 'preemptible'), furtherStores: ['second', 'third'] },
  'adopted lock': {
    ...lock(plain, ...RUN_LACKS, 'defaults'),
    ways: byHand('adopt', async (process, options) => {
      const lease = await plain(process).acquire()
      return process[0].adopt(await lease.detach({ leaseTime: 60_000 }), options)
    }),
  },
  'permit semaphore': {
    ways: usualWays(permits),
    opponent: permits,
    lacks: [...RUN_LACKS, 'within'],
    steal: async (process) => {
      for await (const { holders } of process[0].locks())
        await permits(process).tryRelease(holders.map(({ owner }) => owner))
    },
  },
  semaphore: {
    ways: { using: byCallback((process, _, work) => semaphore(process).using(() => work())) },
    opponent: semaphore,
    lacks: [...LEASE_OPTIONS, 'lease', 'within'],
  },
  leader: {
    ...lock(fenced, ...LEASE_OPTIONS, 'fixed lease'),
    ways: {
      ...byHand('campaign', ([holdfast]) => holdfast.leader('a').campaign()),
      run: byCallback(([holdfast], _, work) => {
        let terms = 0
        return holdfast.leader('a').run((term) => (terms++ === 0 ? work(term) : assert.fail('a second term')))
      }),
    },
  },
  job: {
    ...lock(plain, ...RUN_LACKS, 'fixed lease', 'wait'),
    ways: {
      once: byCallback(([holdfast], { leaseTime, maxHold }, work) =>
        holdfast.once('a', { every: 3_600_000, leaseTime, maxHold }, work),
      ),
    },
  },
  'single flight': {
    ...lock(plain, ...RUN_LACKS),
    ways: {
      singleFlight: byCallback(([holdfast], options, work) =>
        holdfast.singleFlight('a', { ...options, check: () => undefined }, work),
      ),
    },
  },
}

function lock(of: (process: Process) => ExclusiveLock, ...lacks: string[]): Subject {
  return {
    ways: usualWays(of),
    opponent: of,
    lacks,
    steal: (process) => of(process).forceRelease(),
    reenter: of,
  }
}

function usualWays(
  of: (process: Process) => Pick<ExclusiveLock, 'acquire' | 'tryAcquire' | 'using' | 'tryUsing'>,
): Subject['ways'] {
  return {
    using: byCallback((process, options, work) => of(process).using(options, work)),
    tryUsing: byCallback((process, options, work) => of(process).tryUsing({ ...options, waitTime }, work)),
    ...byHand('acquire', (process, options) => of(process).acquire(options)),
    ...byHand('tryAcquire', (process, options) => of(process).tryAcquire({ ...options, waitTime })),
  }
}

function byCallback(hold: Way['hold']): Way {
  return { style: 'using', hold }
}

function byHand(
  name: string,
  take: (process: Process, options: AcquireOptions) => Promise<Lease | null>,
): Subject['ways'] {
  const way = (style: Way['style']): Way => ({
    style,
    hold: async (process, options, work) => {
      await using lease = await take(process, options)
      assert(lease)
      await (style === 'run' ? lease.run(() => work(lease)) : work(lease))
      lease.assertHeld()
      assert.equal(await lease.release(), 'released')
    },
  })
  return { [name]: way('bare'), [`${name} and run`]: way('run') }
}
