/** The watchdog: renewal, deadlines, and what a late tick or a late reply may do. */
import { expect, it } from 'vitest'
import { isCheck } from '../../../../src/engine/grants.ts'
import { FREE } from '../../../../src/engine/model/state.ts'
import { LeaseLostError, NotHeldError } from '../../../../src/errors.ts'
import {
  lockInOtherProcess,
  neverReply,
  runtimeFixture,
  unavailable,
  trackPromise,
  type RuntimeFixture,
} from '../../../support/intercepting-engine.ts'

it('the watchdog does not repeat an early renewal for a lease that is about to reach maxHold', async () => {
  const { clock, lock, engine } = runtimeFixture()
  await lock('early').acquire()
  await clock.advance(500)
  const lease = await lock('late').acquire({ maxHold: 10_000 })
  await clock.advance(9_500)
  expect(engine.requests.filter(({ op }) => op === 'lock.renew')).toHaveLength(1)
  expect(lease.held).toBe(true)
  await clock.advance(500)
  expect(lease.signal.reason).toMatchObject({ reason: 'max-hold' })
})

it('forceRelease() tells a holder whose renewal is in flight, and checks no other lock', async () => {
  const { clock, lock, engine } = runtimeFixture()
  const lease = await lock('forced').acquire()
  await lock('other').acquire()
  engine.interceptor = (operation, run, delivery) =>
    operation.op === 'lock.renew' && !isCheck(operation) ? neverReply(operation, run, delivery) : run()
  await clock.advance(10_000)
  await lock('forced').forceRelease()
  await clock.advance(0)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
  expect(engine.requests.filter(isCheck)).toMatchObject([{ holds: [{ name: 'forced' }] }])
})

it('forceRelease() tells the holder even if its own outcome is unknown', async () => {
  const { clock, lock, engine } = runtimeFixture()
  const lease = await lock().acquire()
  engine.interceptor = (operation, run) =>
    operation.op === 'lock.force' ? run().then(() => unavailable('unknown')) : run()
  const forced = trackPromise(lock().forceRelease())
  await clock.advance(5_000)
  expect(forced.error).toMatchObject({ outcome: 'unknown' })
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})

it.each([
  [5_000, /the key was removed/],
  [15_000, /the server has restarted/],
])(
  'a loss names a restart only if no renewal has succeeded since (restart after %i ms)',
  async (ms, message) => {
    const { clock, lock, engine, store } = runtimeFixture()
    const restartedAtMs = clock.now() + ms
    Object.assign(engine, { hasRestartedSince: (_: string, atMs: number) => restartedAtMs > atMs })
    const lease = await lock().acquire()
    await clock.advance(16_000)
    store.write('x', FREE)
    await clock.advance(5_000)
    expect(() => lease.signal.throwIfAborted()).toThrow(message)
  },
)

it('a renewal reply processed after the deadline does not revive the lease', async () => {
  const fixture = runtimeFixture({ lockWatchdogTimeout: 3_000 })
  const answer = withholdReplies(fixture, 'lock.renew')
  const lease = await fixture.lock().acquire()
  await fixture.clock.advance(1_000)
  fixture.clock.block(2_200)
  answer()
  await nextLoopTurn()
  expect(lease.held).toBe(false)
  expect(lease.signal.aborted).toBe(true)
})

it('an extend() reply processed after the deadline does not revive the lease', async () => {
  const fixture = runtimeFixture({ lockWatchdogTimeout: 3_000 })
  const answer = withholdReplies(fixture, 'lock.renew')
  const lease = await fixture.lock().acquire()
  const extension = trackPromise(lease.extend(60_000))
  await nextLoopTurn()
  fixture.clock.block(3_000)
  answer()
  await nextLoopTurn()
  expect(extension.error).toBeInstanceOf(LeaseLostError)
  expect(lease.held).toBe(false)
  expect(await lease.release()).toBe('expired')
  expect(await lockInOtherProcess(fixture).isLocked()).toBe(false)
})

it.each(['not-applied', 'unknown'] as const)(
  'the watchdog renews a nested lease even if its acquire command failed with outcome %s',
  async (outcome) => {
    const { clock, lock, engine } = runtimeFixture()
    const parent = await lock().acquire({ leaseTime: 4_000 })
    engine.interceptor = ({ op }, run, delivery) => {
      if (op !== 'lock.acquire') return run()
      delivery.sends += 1
      return unavailable(outcome)
    }
    const nested = await lock().acquire({ within: parent })
    await clock.advance(60_000)
    expect(nested.held).toBe(true)
  },
)

it('the watchdog keeps running when a nested lease is released during its extend() call', async () => {
  const fixture = runtimeFixture()
  const parent = await fixture.lock().acquire({ leaseTime: 5_000 })
  const nested = await fixture.lock().acquire({ within: parent, leaseTime: 4_000 })
  const other = await fixture.lock('other').acquire()
  const answer = withholdReplies(fixture, 'lock.renew')
  const extension = trackPromise(nested.extend(120_000))
  await nextLoopTurn()
  void nested.release()
  answer()
  await nextLoopTurn()
  expect(extension.error).toBeInstanceOf(NotHeldError)
  fixture.engine.interceptor = (_operation, run) => run()
  await fixture.clock.advance(60_000)
  expect([parent.held, other.held]).toEqual([true, true])
})

it('an unanswered renewal is retried until the deadline, when the lease signal aborts', async () => {
  const { clock, lock, engine } = runtimeFixture({ lockWatchdogTimeout: 30_000 })
  const lease = await lock().acquire()
  const { signal } = lease
  engine.interceptor = neverReply
  await clock.advance(29_697)
  expect(signal.aborted).toBe(false)
  await clock.advance(2)
  expect(signal.aborted).toBe(true)
  expect(engine.requests.filter(({ op }) => op === 'lock.renew').length).toBeGreaterThan(3)
})

/** Executes operations of one kind, but withholds their replies until the returned function is called. */
function withholdReplies({ engine }: RuntimeFixture, kind: string): () => void {
  const answers: (() => void)[] = []
  engine.interceptor = async ({ op }, run) => {
    const reply = await run()
    if (op === kind) await new Promise<void>((resolve) => answers.push(resolve))
    return reply
  }
  return () => {
    for (const answer of answers.splice(0)) answer()
  }
}

/** Waits for one turn of the event loop without advancing the clock. */
async function nextLoopTurn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
}

it('renewals of 3,000 locks acquired together are staggered, and no lease is lost', async () => {
  const { clock, lock, engine } = runtimeFixture({ lockWatchdogTimeout: 30_000 })
  const renewals = (): number => engine.requests.filter(({ op }) => op === 'lock.renew').length
  const leases = await Promise.all(
    Array.from({ length: 3_000 }, (_, i) => lock(`many:${String(i)}`).acquire()),
  )
  await clock.advance(10_000)
  expect(renewals()).toBe(10)
  await clock.advance(100)
  expect(renewals()).toBe(20)
  await clock.advance(100)
  expect(renewals()).toBe(30)
  await clock.advance(9_800)
  expect(renewals()).toBeLessThanOrEqual(40)
  await clock.advance(100_000)
  expect(leases.every(({ held }) => held)).toBe(true)
})

it('a machine suspend while no lock is held does not affect the next lease', async () => {
  const { clock, engine, lock } = runtimeFixture()
  await (await lock().acquire()).release()
  await clock.advance(60_000)
  clock.sleepMachine(3_600_000)
  await clock.advance(60_000)
  engine.interceptor = (operation, run, delivery) =>
    operation.op === 'lock.renew' ? neverReply(operation, run, delivery) : run()
  const lease = await lock().acquire()
  await clock.advance(1_500)
  expect(lease.held).toBe(true)
})

it.each([30_000, 3_600_000])(
  'the signal of a %i ms lease aborts about a second after the machine wakes, when the lease expired while the machine slept',
  async (leaseTime) => {
    const fixture = runtimeFixture()
    const lease = await fixture.lock().acquire({ leaseTime })
    const { signal } = lease
    await fixture.clock.advance(5_000)
    await lockInOtherProcess(fixture).forceRelease()
    fixture.clock.sleepMachine(2 * leaseTime)
    await fixture.clock.advance(1_100)
    expect(signal.aborted).toBe(true)
  },
)

it('fixed leases of any length are checked in one command, which is retried after a failure', async () => {
  const { clock, lock, engine, store } = runtimeFixture()
  const [kept, gone] = [
    await lock('kept').acquire({ leaseTime: 60_000 }),
    await lock('gone').acquire({ leaseTime: 90_000 }),
  ]
  const { signal } = gone
  store.write('gone', FREE)
  engine.interceptor = () => unavailable('not-applied')
  await clock.advance(10_000)
  engine.interceptor = (_, run) => run()
  expect(signal.aborted).toBe(false)
  await clock.advance(1_000)
  expect(signal.reason).toMatchObject({ reason: 'stolen' })
  expect(kept.remaining).toBeLessThan(49_000)
  const check = { ttlMs: 0, holds: [expect.anything(), expect.anything()] }
  expect(engine.requests.filter(({ op }) => op === 'lock.renew')).toMatchObject([check, check])
})

it.each(['a reconnection', 'a sleep'])(
  'a fixed lease is still checked after %s that it survived',
  async (event) => {
    const { clock, lock, engine, store } = runtimeFixture()
    const { signal } = await lock().acquire({ leaseTime: 600_000 })
    if (event === 'a sleep') clock.sleepMachine(5_000)
    else for (const listener of engine.reconnectListeners) listener()
    await clock.advance(2_000)
    expect(engine.requests.filter(({ op }) => op === 'lock.renew')).toHaveLength(1)
    expect(signal.aborted).toBe(false)
    store.write('x', FREE)
    await clock.advance(10_000)
    expect(signal.reason).toMatchObject({ reason: 'stolen' })
  },
)

it.each([{}, { leaseTime: 600_000 }])(
  'a lease with %j is touched every second while the store evicts idle keys',
  async (options) => {
    const { clock, lock, engine } = runtimeFixture()
    await lock().acquire(options)
    const renewalsInFiveSeconds = async (evictsIdleKeys: boolean) => {
      Object.assign(engine, { evictsIdleKeys }).requests.length = 0
      await clock.advance(5_000)
      return engine.requests.length
    }
    expect([await renewalsInFiveSeconds(true), await renewalsInFiveSeconds(false)]).toEqual([5, 0])
  },
)

it('fixed leases are only checked while the store evicts idle keys, because a delayed renewal would prolong them', async () => {
  const { clock, lock, engine } = runtimeFixture()
  Object.assign(engine, { evictsIdleKeys: true })
  await lock('a').acquire({ leaseTime: 60_000 })
  await lock('b').acquire({ leaseTime: 90_000 })
  await clock.advance(1_000)
  expect(engine.requests.filter(({ op }) => op === 'lock.renew').map(isCheck)).toEqual([true])
})

it('frequent renewals of many locks delay no signal', async () => {
  const { clock, lock, engine } = runtimeFixture()
  Object.assign(engine, { evictsIdleKeys: true })
  await Promise.all(Array.from({ length: 4_000 }, (_, i) => lock(String(i)).acquire()))
  const { signal } = await lock().acquire({ maxHold: 1_050 })
  await clock.advance(1_050)
  expect(signal.reason).toMatchObject({ reason: 'max-hold' })
})

it('a lease is checked after extend() has ended its renewal', async () => {
  const { clock, lock, store } = runtimeFixture()
  const lease = await lock().acquire()
  const { signal } = lease
  await lease.extend(600_000)
  store.write('x', FREE)
  await clock.advance(10_000)
  expect(signal.reason).toMatchObject({ reason: 'stolen' })
})

it('an unanswered check does not delay the renewal of a nested lease', async () => {
  const { clock, lock, engine } = runtimeFixture()
  const within = await lock().acquire({ leaseTime: 11_000 })
  engine.interceptor = (operation, run, delivery) =>
    isCheck(operation) ? neverReply(operation, run, delivery) : run()
  await clock.advance(10_000)
  const nested = await lock().acquire({ within, leaseTime: 900, renew: true })
  await clock.advance(5_000)
  expect(nested.held).toBe(true)
})
