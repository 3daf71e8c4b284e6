/** What `console.log` shows. */
import { inspect } from 'node:util'
import { expect, it, vi } from 'vitest'
import { connect, createHoldfast, ManualClock } from '../../src/index.ts'

it('an instance and its objects print as one line, without the password', async () => {
  await using holdfast = createHoldfast('redis://:secret@127.0.0.1:1')
  const objects = [
    holdfast,
    holdfast.lock('a\n'),
    holdfast.redLock('a', [holdfast]),
    holdfast.leader('a'),
    holdfast.permitSemaphore('a'),
    holdfast.countDownLatch('a'),
  ]
  expect(objects.map((object) => inspect(object, { depth: null, showHidden: true }))).toEqual([
    "Holdfast { store: 'redis', held: 0, waiting: 0, closed: false }",
    "Lock { name: 'a\\n' }",
    "Lock { name: 'a' }",
    "Leader { name: 'a' }",
    "Semaphore { name: 'a' }",
    "CountDownLatch { name: 'a' }",
  ])
})

it('a watch prints its keys and mode', async () => {
  await using holdfast = await connect('memory:')
  expect(inspect(holdfast.watch(['a']))).toBe("Watch { keys: [ 'a' ], mode: 'starting' }")
})

it('a lease prints its name, state, time left and token', async () => {
  await using holdfast = await connect('memory:', { clock: new ManualClock() })
  const lease = await holdfast.fencedLock('a').acquire()
  const { remaining, token } = lease
  expect(inspect(lease)).toBe(`Lease { lock: 'a', held: true, remaining: ${remaining}, token: ${token} }`)
  await lease.release()
  expect(inspect(lease)).toBe(`Lease { lock: 'a', held: false, remaining: 0, token: ${token} }`)
  expect(inspect(Object.create(lease))).toBe('[Lease]')
  await using grant = await holdfast.semaphore('s', { permits: 2 }).acquire()
  expect(inspect(grant)).toBe("SemaphoreGrant { semaphore: 's', permits: 1, released: false }")
})

it.for(['lock', 'multi-lock'])(
  'printing the lease of a %s does not suppress the warning of its loss',
  async (kind) => {
    using emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    const clock = new ManualClock()
    await using holdfast = await connect('memory:', { clock })
    const lock = holdfast.lock(`printed ${kind}`)
    const lease = await (kind === 'lock' ? lock : holdfast.multiLock([lock, holdfast.lock('b')])).acquire({
      maxHold: 5_000,
    })
    expect(inspect(lease)).toMatch(/^Lease .* held: true, remaining: \d+ }$/)
    await clock.advance(6_000)
    expect(inspect(lease)).toContain('held: false, remaining: 0')
    expect(emitWarning.mock.calls).toMatchObject([[expect.anything(), { code: 'HOLDFAST_LEASE_LOST' }]])
    await lease.release()
  },
)
