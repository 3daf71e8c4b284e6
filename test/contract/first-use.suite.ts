/** Tests `createHoldfast(address)`, which connects on first use. Nothing here depends on timing. */
import { describe, expect, onTestFinished, test } from 'vitest'
import { connect, createHoldfast, type Holdfast, type HoldfastOptions } from '../../src/index.ts'
import { eventually } from '../support/eventually.ts'
import { untilQueueSleeps } from './events.ts'
import { closeAfterTest, Harness, lockHarness, type Environment } from './harness.ts'
import { engineOf } from './latency-environment.ts'
import { names } from './names.suite.ts'
import { onceSuite } from './once.suite.ts'
import { using } from './using.suite.ts'

/** So that a busy machine cannot fail a call that has to load a client and connect. */
const PATIENT = { commandTimeout: 20_000, unavailableAfter: 40_000 }

/** Returns an instance that has not connected, and closes it when the test ends. */
export function unconnected(url: string, options: HoldfastOptions = {}): Holdfast {
  const holdfast = createHoldfast(url, { ...PATIENT, ...options })
  onTestFinished(() => holdfast.close({ drain: 0 }))
  return holdfast
}

const notCalled = (): never => {
  throw new Error('this must not be called')
}

/** Calls that may be an instance's first. Each has the same result, or error, as on an instance from `connect()`. */
const FIRST_CALLS: Record<string, (holdfast: Holdfast, name: string) => unknown> = {
  'lock.tryUsing': (holdfast, name) => holdfast.lock(name).tryUsing(() => 1),
  'lock.isLocked': (holdfast, name) => holdfast.lock(name).isLocked(),
  fairLock: (holdfast, name) => holdfast.fairLock(name).using(() => 1),
  mutex: (holdfast, name) => holdfast.mutex(name).name,
  multiLock: (holdfast, name) =>
    holdfast.multiLock([holdfast.lock(`${name}:a`), holdfast.lock(`${name}:b`)]).using(() => 1),
  redLock: (holdfast, name) => holdfast.redLock(name, [holdfast], { memberTimeout: 10_000 }).using(() => 1),
  semaphore: (holdfast, name) => holdfast.semaphore(name, { permits: 1 }).using(() => 1),
  permitSemaphore: (holdfast, name) => holdfast.permitSemaphore(name, { permits: 1 }).using(() => 1),
  countDownLatch: (holdfast, name) => holdfast.countDownLatch(name).trySetCount(1),
  once: (holdfast, name) => holdfast.once(name, { every: 60_000 }, () => 1),
  singleFlight: (holdfast, name) => holdfast.singleFlight(name, { check: () => undefined }, () => 1),
  jobs: (holdfast, name) => holdfast.jobs({ pattern: `${name}*` }),
  locks: (holdfast, name) => holdfast.locks({ pattern: `${name}*` }).next(),
  lockTable: (holdfast) => holdfast.lockTable(),
  doctor: async (holdfast) => (await holdfast.doctor()).places,
  watch: async (holdfast, name) => await holdfast.watch(name, { onChange: notCalled }).ready,
  'lease.confirm': (holdfast, name) =>
    holdfast.lock(name).using((lease) => lease.confirm(() => Promise.reject(new Error('the query ran')))),
}

/** The facts that callers read without waiting for a connection. */
function traitsOf(holdfast: Holdfast): object {
  const engine = engineOf(holdfast)
  const { keyPrefix, database } = engine
  const { remote, unrefsConnections, sessionBound, watchesOnlyExisting, ordered } = engine.traits
  const traits = {
    keyPrefix,
    remote,
    unrefsConnections,
    sessionBound,
    watchesOnlyExisting,
    ordered,
    database,
    hasWaitlists: engine.traits.hasWaitlists === true,
  }
  return { ...traits, store: engine.name.split(' ')[0] }
}

interface FirstUseOptions {
  /** Opens the store's usual environment, whose instances are replaced. */
  readonly environment: () => Promise<Environment>
  /** Set for ZooKeeper. */
  readonly sessions?: boolean
}

/** Declares the tests on a store, with a sample of the shared contracts. */
export function firstUseSuite(url: () => string, { environment, sessions }: FirstUseOptions): void {
  describe('contracts on createHoldfast(address)', () => {
    const open = async (): Promise<Environment> => {
      const env = await environment()
      const holdfast: Environment['holdfast'] = (options) =>
        Promise.resolve(closeAfterTest(env, createHoldfast(url(), { ...PATIENT, ...options })))
      return { ...env, holdfast }
    }
    const harness = new Harness(open, { time: 'real', timedTests: false, redis: false, sessions })
    using(lockHarness(harness, 'fenced'))
    names(lockHarness(harness, 'fair'))
    onceSuite(harness)
  })

  describe('createHoldfast(address)', () => {
    test('has the traits of a connected instance before it connects', async () => {
      await using connected = await connect(url(), PATIENT)
      expect(traitsOf(unconnected(url()))).toEqual(traitsOf(connected))
    })

    test.each(Object.entries(FIRST_CALLS))('%s behaves as after connect()', async (title, call) => {
      const outcomeOn = async (holdfast: Holdfast, name: string): Promise<unknown> => {
        try {
          return { value: await call(holdfast, name) }
        } catch (error) {
          return { error: String(error) }
        }
      }
      const name = `first:${title}`
      await using connected = await connect(url(), { ...PATIENT, keyPrefix: 'connected:' })
      const expected = await outcomeOn(connected, name)
      expect(await outcomeOn(unconnected(url(), { keyPrefix: 'deferred:' }), name)).toEqual(expected)
    })

    test('a release wakes a waiter whose first call it is', async () => {
      const lease = await unconnected(url()).fencedLock('first:wake').acquire()
      const waiter = unconnected(url())
      const waiting = waiter.fencedLock('first:wake').acquire({ pollInterval: 600_000 })
      await untilQueueSleeps({ until: eventually }, 'first:wake')
      expect(await waiter.fencedLock('first:wake').isLocked()).toBe(true)
      await lease.release()
      expect((await waiting).token).toBeGreaterThan(lease.token)
    })
  })
}
