/** A red lock whose members all use the same server, as is common in development. */
import { expect, it } from 'vitest'
import { EngineError, newDelivery } from '../../../../../src/engine/engine.ts'
import type { InterceptingEngine } from '../../../../support/intercepting-engine.ts'
import { lateGrants, quorumFixture } from '../../../../support/quorum-fixture.ts'

function gate(): { readonly open: () => void; readonly opened: Promise<void> } {
  let open = (): void => undefined
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { open, opened }
}

it('a red lock on one shared server is not reported as stolen when a late acquire is undone during release()', async () => {
  const { engines, red } = quorumFixture()
  const [first, second, late] = engines
  const [release, lateGrant] = [gate(), gate()]
  for (const engine of [first, second])
    engine.interceptor = async (operation, run) => {
      if (operation.op !== 'lock.release') return run()
      lateGrant.open()
      await release.opened
      return run()
    }
  late.interceptor = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await lateGrant.opened
    if (operation.op === 'lock.release') release.open()
    return reply
  }
  expect(await red.using(() => 'done')).toBe('done')
})

it('a red lock on one shared server is not reported as stolen when a recovering member releases the key first', async () => {
  const { clock, engines, red } = quorumFixture()
  const [first, second, late] = engines
  const [release, never] = [gate(), gate()]
  for (const engine of [first, second])
    engine.interceptor = async (operation, run) => {
      // The recovered vote counts only after this renewal is answered.
      if (operation.op === 'lock.renew') await never.opened
      if (operation.op === 'lock.release') await release.opened
      return run()
    }
  let attempts = 0
  late.interceptor = async (operation, run) => {
    if (operation.op === 'lock.acquire' && ++attempts === 1)
      throw new EngineError('not there', { kind: 'unavailable', outcome: 'not-applied' })
    const reply = await run()
    if (operation.op === 'lock.release') release.open()
    return reply
  }
  const work = red.using(async () => {
    await clock.advance(500)
    never.open()
    return 'done'
  })
  expect(await work).toBe('done')
  expect(attempts).toBe(2)
})

it('a red lock is reported stolen after losing two of three members, even while one member is being reacquired', async () => {
  const { clock, engines, red } = quorumFixture({ separateServers: true })
  const [, second, third] = engines
  const held = await red.acquire()
  const steal = (engine: InterceptingEngine) =>
    engine.execute({ op: 'lock.force', name: 'x', owners: [held.owner] }, newDelivery())
  await clock.advance(1)
  await steal(second)
  second.interceptor = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await steal(third)
    return reply
  }
  await clock.advance(15_000)
  expect(held.signal.reason).toMatchObject({ reason: 'stolen' })
  expect(await held.release()).toBe('stolen')
})

it("one member's late reply does not free a red lock whose members share a server", async () => {
  const { clock, engines, red, lockInOtherProcess } = quorumFixture()
  engines[2].interceptor = lateGrants(clock)
  const held = await red.acquire()
  await clock.advance(1_000)
  expect(await lockInOtherProcess().tryAcquire()).toBeNull()
  expect(held.held).toBe(true)
  expect(await held.release()).toBe('released')
  expect(await lockInOtherProcess().tryAcquire()).not.toBeNull()
})

it('release() of a red lock succeeds while a slow member is waiting to be retried', async () => {
  const { clock, engines, red, lockInOtherProcess } = quorumFixture()
  engines[2].interceptor = lateGrants(clock)
  const held = await red.acquire()
  await clock.advance(501)
  expect(await held.release()).toBe('released')
  expect(await lockInOtherProcess().tryAcquire()).not.toBeNull()
})

it('close() keeps a red lock held until its callback ends, even while one member has not replied', async () => {
  const { clock, engines, runtimes, red, lockInOtherProcess } = quorumFixture()
  engines[2].interceptor = lateGrants(clock)
  const done = gate()
  const work = red.using(() => done.opened)
  await clock.advance(1)
  const closed = Promise.all(runtimes.map((runtime) => runtime.close()))
  await clock.advance(1_000)
  expect(await lockInOtherProcess().tryAcquire()).toBeNull()
  done.open()
  await work
  await closed
  expect(await lockInOtherProcess().tryAcquire()).not.toBeNull()
})

it.each([0, 100])(
  "closing a red lock member's instance (drain: %d ms) undoes its in-flight acquire",
  async (drain) => {
    const { clock, engines, runtimes, red } = quorumFixture({ separateServers: true })
    engines[2].interceptor = lateGrants(clock)
    const held = await red.acquire()
    const closed = runtimes[2]?.close(drain)
    await clock.advance(drain)
    await closed
    expect(await engines[2].execute({ op: 'lock.inspect', name: 'x' }, newDelivery())).toEqual({
      outcome: 'free',
    })
    expect(held.held).toBe(true)
  },
)
