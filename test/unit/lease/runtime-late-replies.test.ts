/** Renewals whose answers come when nobody waits for them any more: what they prove, and what they do not. */
import { expect, it } from 'vitest'
import type { RenewReply } from '../../../src/engine/operations.js'
import type { Lease } from '../../../src/index.js'
import { PermitSemaphoreImpl } from '../../../src/synchronizers/permit-semaphore/permit-semaphore.js'
import { elsewhere, stage, watched, type Stage } from '../../support/staged-engine.js'

/** A little more than `commandTimeout`. */
const SLOW_MS = 3_200
const TIMEOUT_MS = 30_000
/** When the first renewal is sent. */
const FIRST_MS = TIMEOUT_MS / 3
/** How much earlier than the server a holder gives up. */
const ALLOWANCE_MS = 302

/** What becomes of one renewal. */
interface Way {
  /** How long after its sending it is answered; `Infinity`: never, nor executed. */
  readonly afterMs: number
  /** What is answered instead of what the engine says. */
  readonly reply?: RenewReply
  /** The port cannot vouch for the link. */
  readonly unsure?: true
}

/** Lets the renewals of a stage go these ways, one after the other, and all further ones the last way. */
function renewals({ clock, engine }: Stage, ...ways: readonly [Way, ...Way[]]): void {
  let times = 0
  engine.direction = async ({ op }, run, delivery) => {
    if (!op.endsWith('.renew')) return run()
    const way = ways[Math.min(times++, ways.length - 1)] ?? ways[0]
    delivery.sends = 1
    delivery.firstSentAtMs = clock.now()
    if (way.afterMs === Infinity) return new Promise(() => undefined)
    delivery.sends = 0
    const reply = await run()
    await new Promise<void>((resolve) => clock.setTimer(resolve, way.afterMs))
    if (way.unsure) delivery.atMostOnce = false
    return way.reply ?? reply
  }
}

const GONE: RenewReply = { results: ['gone'] }
const NEVER: Way = { afterMs: Infinity }

const HOLDS: readonly (readonly [what: string, hold: (scene: Stage) => Promise<Lease>])[] = [
  ['a lock', ({ lock }) => lock().acquire()],
  [
    'permits',
    ({ runtime }) => {
      const target = { type: 'permits', name: 'seats', displayName: 'seats', total: 3 } as const
      return new PermitSemaphoreImpl(runtime, target).acquire(2)
    },
  ],
]

it.each(HOLDS)('%s of a slow server is held as long as the server does what it is asked', async (_, hold) => {
  const scene = stage()
  renewals(scene, { afterMs: SLOW_MS })
  const lease = await hold(scene)
  const { signal } = lease
  for (let times = 0; times < 10; times++) {
    await scene.clock.advance(TIMEOUT_MS / 2)
    expect([lease.held, signal.aborted]).toEqual([true, false])
  }
})

it('an extension that is answered late counts, though its caller was told that this is unknown', async () => {
  const scene = stage()
  renewals(scene, { afterMs: SLOW_MS })
  const lease = await scene.lock().acquire({ leaseTime: 10_000 })
  const extension = watched(lease.extend(60_000))
  await scene.clock.advance(SLOW_MS)
  expect(extension.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
  expect(lease.remaining).toBe(60_000 - 602 - SLOW_MS)
})

it('a late answer proves the hold from the time of its sending, and no longer', async () => {
  const scene = stage()
  renewals(scene, { afterMs: 15_000 }, NEVER)
  const lease = await scene.lock().acquire()
  await scene.clock.advance(FIRST_MS + 15_000)
  expect(lease.remaining).toBe(TIMEOUT_MS - ALLOWANCE_MS - 15_000)
})

it('a late answer does not bring a lease back', async () => {
  const scene = stage()
  renewals(scene, { afterMs: 25_000 }, NEVER)
  const [lost, released] = [await scene.lock().acquire(), await scene.lock('released').acquire()]
  const { signal } = lost
  await scene.clock.advance(FIRST_MS)
  await released.release()
  await scene.clock.advance(25_000)
  expect(signal.reason).toMatchObject({ reason: 'expired' })
  expect([lost.held, released.held]).toEqual([false, false])
  expect(scene.runtime.stats().held).toBe(0)
})

it('a late answer that the lock is not ours tells of the loss', async () => {
  const scene = stage()
  const lease = await scene.lock().acquire()
  renewals(scene, { afterMs: SLOW_MS })
  await elsewhere(scene).forceRelease()
  await scene.clock.advance(FIRST_MS + SLOW_MS)
  expect(lease.signal.reason).toMatchObject({ reason: 'stolen' })
})

it('a late answer that the lock is not ours is no news after a newer one that it is', async () => {
  const scene = stage()
  renewals(scene, { afterMs: 8_000, reply: GONE }, { afterMs: 0 })
  const lease = await scene.lock().acquire()
  await scene.clock.advance(FIRST_MS + 9_000)
  expect([lease.held, lease.signal.aborted]).toEqual([true, false])
})

it.each([
  ['that the port cannot vouch for', true],
  ['that was replaced meanwhile', false],
] as const)('a late answer over a link %s proves nothing', async (_, unsure) => {
  for (const reply of [undefined, GONE]) {
    const scene = stage()
    renewals(scene, { afterMs: 5_000, ...(unsure && { unsure }), ...(reply && { reply }) }, NEVER)
    const lease = await scene.lock().acquire()
    await scene.clock.advance(FIRST_MS + 4_000)
    if (!unsure) for (const listener of scene.engine.linkListeners) listener()
    await scene.clock.advance(1_000)
    expect(lease.remaining).toBe(TIMEOUT_MS - ALLOWANCE_MS - FIRST_MS - 5_000)
  }
})

it('what is undone in the background is done when the answer comes, however late', async () => {
  const scene = stage()
  const lease = await scene.lock().acquire()
  scene.engine.direction = async ({ op }, run) => {
    const reply = await run()
    if (op === 'lock.release') await new Promise<void>((resolve) => scene.clock.setTimer(resolve, SLOW_MS))
    return reply
  }
  void lease.release()
  await scene.clock.advance(12_000)
  expect(scene.runtime.stats()).toMatchObject({ pending: 0, compensating: 0 })
})
