/** Renewal replies that arrive after the command timeout: when they confirm a lease, and when they do not. */
import { expect, it } from 'vitest'
import type { RenewReply } from '../../../src/engine/operations.ts'
import type { Lease } from '../../../src/index.ts'
import { PermitSemaphoreImpl } from '../../../src/synchronizers/permit-semaphore/permit-semaphore.ts'
import {
  lockInOtherProcess,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'

/** A little more than `commandTimeout`. */
const SLOW_MS = 3_200
const TIMEOUT_MS = 30_000
/** When the first renewal is sent. */
const FIRST_RENEWAL_MS = TIMEOUT_MS / 3
/** The drift allowance: how much earlier than the server the holder considers the lease expired. */
const ALLOWANCE_MS = 302

/** How the engine treats one renewal. */
interface RenewalBehaviour {
  /** The delay of the reply. With `Infinity`, the renewal is neither executed nor answered. */
  readonly afterMs: number
  /** Replaces the engine's reply. */
  readonly reply?: RenewReply
  /** The client cannot guarantee that the command was sent at most once. */
  readonly maybeResent?: true
}

/** Applies the behaviours to successive renewals. The last behaviour applies to all further renewals. */
function scriptRenewals(
  { clock, engine }: RuntimeFixture,
  ...behaviours: readonly [RenewalBehaviour, ...RenewalBehaviour[]]
): void {
  let times = 0
  engine.interceptor = async ({ op }, run, delivery) => {
    if (!op.endsWith('.renew')) return run()
    const behaviour = behaviours[Math.min(times++, behaviours.length - 1)] ?? behaviours[0]
    delivery.sends = 1
    delivery.firstSentAtMs = clock.now()
    if (behaviour.afterMs === Infinity) return new Promise(() => undefined)
    delivery.sends = 0
    const reply = await run()
    await new Promise<void>((resolve) => clock.setTimer(resolve, behaviour.afterMs))
    if (behaviour.maybeResent) delivery.atMostOnce = false
    return behaviour.reply ?? reply
  }
}

const GONE: RenewReply = { results: ['gone'] }
const NEVER: RenewalBehaviour = { afterMs: Infinity }

const HOLDS: readonly (readonly [what: string, hold: (fixture: RuntimeFixture) => Promise<Lease>])[] = [
  ['a lock', ({ lock }) => lock().acquire()],
  [
    'a permit lease',
    ({ runtime }) => {
      const target = { type: 'permits', name: 'seats', displayName: 'seats', total: 3 } as const
      return new PermitSemaphoreImpl(runtime, target).acquire(2)
    },
  ],
]

it.each(HOLDS)(
  '%s stays held while a slow server answers every renewal after the command timeout',
  async (_, hold) => {
    const fixture = runtimeFixture()
    scriptRenewals(fixture, { afterMs: SLOW_MS })
    const lease = await hold(fixture)
    const { signal } = lease
    for (let times = 0; times < 10; times++) {
      await fixture.clock.advance(TIMEOUT_MS / 2)
      expect([lease.held, signal.aborted]).toEqual([true, false])
    }
  },
)

it('a slow reply to extend() extends the lease from the time the request was sent', async () => {
  const fixture = runtimeFixture()
  scriptRenewals(fixture, { afterMs: 2_000 })
  const lease = await fixture.lock().acquire({ leaseTime: 10_000 })
  trackPromise(lease.extend(TIMEOUT_MS))
  await fixture.clock.advance(2_000)
  expect(lease.remaining).toBe(TIMEOUT_MS - ALLOWANCE_MS - 2_000)
})

it("a late reply to extend() extends the lease, although the call rejected with outcome 'unknown'", async () => {
  const fixture = runtimeFixture()
  scriptRenewals(fixture, { afterMs: SLOW_MS })
  const lease = await fixture.lock().acquire({ leaseTime: 10_000 })
  const extension = trackPromise(lease.extend(60_000))
  await fixture.clock.advance(SLOW_MS)
  expect(extension.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  expect(lease.remaining).toBe(60_000 - 602 - SLOW_MS)
})

it('a late renewal reply extends the lease from the time the renewal was sent', async () => {
  const fixture = runtimeFixture()
  scriptRenewals(fixture, { afterMs: 15_000 }, NEVER)
  const lease = await fixture.lock().acquire()
  await fixture.clock.advance(FIRST_RENEWAL_MS + 15_000)
  expect(lease.remaining).toBe(TIMEOUT_MS - ALLOWANCE_MS - 15_000)
})

it('a late renewal reply does not revive an expired or released lease', async () => {
  const fixture = runtimeFixture()
  scriptRenewals(fixture, { afterMs: 25_000 }, NEVER)
  const [lost, released] = [await fixture.lock().acquire(), await fixture.lock('released').acquire()]
  const { signal } = lost
  await fixture.clock.advance(FIRST_RENEWAL_MS)
  await released.release()
  await fixture.clock.advance(25_000)
  expect(signal.reason).toMatchObject({ reason: 'expired' })
  expect([lost.held, released.held]).toEqual([false, false])
  expect(fixture.runtime.stats().held).toBe(0)
})

it.each([100, SLOW_MS])(
  'a renewal reply after %i ms does not undo an updateLeaseTime() that was sent later',
  async (afterMs) => {
    const fixture = runtimeFixture()
    const seats = new PermitSemaphoreImpl(fixture.runtime, {
      type: 'permits',
      name: 'seats',
      displayName: 'seats',
      total: 3,
    })
    scriptRenewals(fixture, { afterMs }, NEVER)
    const lease = await seats.acquire()
    await fixture.clock.advance(FIRST_RENEWAL_MS + 1)
    await seats.updateLeaseTime(lease.ids[0] ?? '', 5_000)
    await fixture.clock.advance(5_000)
    expect(lease.held).toBe(false)
  },
)

it("a lease is aborted as 'stolen' when a late renewal reply reports that the lock is gone", async () => {
  const fixture = runtimeFixture()
  const lease = await fixture.lock().acquire()
  scriptRenewals(fixture, { afterMs: SLOW_MS })
  await lockInOtherProcess(fixture).forceRelease()
  await fixture.clock.advance(FIRST_RENEWAL_MS + SLOW_MS)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})

it('a late renewal reply that reports the lock as gone is ignored when a newer renewal has succeeded', async () => {
  const fixture = runtimeFixture()
  scriptRenewals(fixture, { afterMs: 8_000, reply: GONE }, { afterMs: 0 })
  const lease = await fixture.lock().acquire()
  await fixture.clock.advance(FIRST_RENEWAL_MS + 9_000)
  expect([lease.held, lease.signal.aborted]).toEqual([true, false])
})

it.each([
  ['that may have resent the command', true],
  ['that has since been replaced', false],
] as const)('a late renewal reply is ignored on a connection %s', async (_, maybeResent) => {
  for (const reply of [undefined, GONE]) {
    const fixture = runtimeFixture()
    scriptRenewals(
      fixture,
      { afterMs: 5_000, ...(maybeResent && { maybeResent }), ...(reply && { reply }) },
      NEVER,
    )
    const lease = await fixture.lock().acquire()
    await fixture.clock.advance(FIRST_RENEWAL_MS + 4_000)
    if (!maybeResent) for (const listener of fixture.engine.reconnectListeners) listener()
    await fixture.clock.advance(1_000)
    expect(lease.remaining).toBe(TIMEOUT_MS - ALLOWANCE_MS - FIRST_RENEWAL_MS - 5_000)
  }
})

it('a background release completes even if its reply arrives after the command timeout', async () => {
  const fixture = runtimeFixture()
  const lease = await fixture.lock().acquire()
  fixture.engine.interceptor = async ({ op }, run) => {
    const reply = await run()
    if (op === 'lock.release') await new Promise<void>((resolve) => fixture.clock.setTimer(resolve, SLOW_MS))
    return reply
  }
  void lease.release()
  await fixture.clock.advance(12_000)
  expect(fixture.runtime.stats()).toMatchObject({ pending: 0, compensating: 0 })
})
