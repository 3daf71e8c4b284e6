/** Which owner a red lock reports as its holder when its servers disagree. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { newDelivery } from '../../../../../src/engine/engine.ts'
import { collectEvents } from '../../../../contract/events.ts'
import { neverReply, trackPromise, unavailable } from '../../../../support/intercepting-engine.ts'
import { quorumFixture, type QuorumFixture } from '../../../../support/quorum-fixture.ts'

/** Returns a red lock whose servers are held by these owners. */
async function heldBy(owners: readonly string[], leaseMs = 60_000): Promise<QuorumFixture> {
  const fixture = quorumFixture({ separateServers: true })
  for (const [index, owner] of owners.entries())
    await fixture.engines[index]?.execute(
      { op: 'lock.acquire', name: 'x', owner, count: 1, leaseMs },
      newDelivery(),
    )
  return fixture
}

const MAJORITY = { holder: 'holder:1', warning: "needs 'x', which is held by holder:1 (TTL" }
const NO_MAJORITY = { holder: undefined, warning: 'servers, but no owner has a majority' }

it.each([
  { owners: ['stray:1', 'holder:1', 'holder:1'], ...MAJORITY },
  { owners: ['holder:1', 'stray:1', 'holder:1'], ...MAJORITY },
  { owners: ['holder:1', 'holder:1', 'stray:1'], ...MAJORITY },
  { owners: ['stray:1', 'stray:2', 'stray:3'], ...NO_MAJORITY },
  { owners: ['stray:1', 'stray:2'], ...NO_MAJORITY },
])(
  'errors, events and warnings name $holder as the holder of $owners',
  async ({ owners, holder, warning }) => {
    const emitWarning = vi.spyOn(process, 'emitWarning').mockReturnValue()
    onTestFinished(() => emitWarning.mockRestore())
    const { clock, red } = await heldBy(owners)
    const waits = collectEvents('holdfast:acquire:wait', 'x')
    const errors = Promise.all(
      [0, 40_000].map((waitTime) => red.acquire({ waitTime }).catch((error: unknown) => error)),
    )
    await clock.advance(41_000)
    const timeout = { code: 'HOLDFAST_WAIT_TIMEOUT', holder }
    expect(await errors).toMatchObject([timeout, timeout])
    expect(waits).toMatchObject([{ holder }])
    const warnings = emitWarning.mock.calls.map(([message]) => String(message)).join()
    expect(warnings).toContain(warning)
    expect(warnings).not.toContain('stray')
  },
)

it('a waiter acquires the lock as soon as the votes of different owners expire', async () => {
  const { clock, red } = await heldBy(['stray:1', 'stray:2', 'stray:3'], 2_000)
  const wakeups = collectEvents('holdfast:wakeup', 'x')
  const waiting = trackPromise(red.acquire())
  await clock.advance(2_010)
  expect(waiting).toMatchObject({ value: { held: true } })
  expect(wakeups.at(-1)?.cause).toBe('expiry')
})

it.each([
  { owners: ['holder:1', 'holder:1'], afterMs: 0 },
  { owners: ['stray:1', 'holder:1'], afterMs: 500 },
])(
  'beside a silent server, votes of $owners refuse a call after $afterMs ms',
  async ({ owners, afterMs }) => {
    const { clock, engines, red } = await heldBy(owners)
    engines[2].interceptor = neverReply
    const trying = trackPromise(red.tryAcquire())
    await clock.advance(afterMs)
    expect(trying).toEqual({ settled: true, value: null })
  },
)

it.each([
  { owners: ['stray:1', 'holder:1', 'holder:1'], holder: 'holder:1' },
  { owners: ['stray:1', 'stray:2', 'stray:3'], holder: undefined },
  { owners: ['stray:1'], holder: undefined },
])('holder() reports $holder as the holder of $owners', async ({ owners, holder }) => {
  const { red } = await heldBy(owners)
  expect((await red.holder())?.owner).toBe(holder)
})

it('holder() rejects, and names the servers that failed, if only a minority answers', async () => {
  const { clock, engines, red } = await heldBy(['holder:1', 'holder:1', 'holder:1'])
  engines[0].interceptor = engines[2].interceptor = () => unavailable('not-applied')
  const holder = trackPromise(red.holder())
  await clock.advance(10_000)
  expect(holder.error).toMatchObject({ name: 'QuorumError', members: [{ member: 0 }, { member: 2 }] })
})
