/** A lock over several servers that are one, as in development. */
import { expect, it } from 'vitest'
import { EngineError, newDelivery } from '../../../../../src/engine/engine.js'
import type { StagedEngine } from '../../../../support/staged-engine.js'
import { lateGrants, stageQuorum } from '../../../../support/staged-quorum.js'

function gate(): { readonly open: () => void; readonly opened: Promise<void> } {
  let open = (): void => undefined
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { open, opened }
}

it('a vote that comes too late, and frees the key for all, is no theft', async () => {
  const { engines, red } = stageQuorum()
  const [first, second, late] = engines
  const [release, lateGrant] = [gate(), gate()]
  for (const engine of [first, second])
    engine.direction = async (operation, run) => {
      if (operation.op !== 'lock.release') return run()
      lateGrant.open()
      await release.opened
      return run()
    }
  late.direction = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await lateGrant.opened
    if (operation.op === 'lock.release') release.open()
    return reply
  }
  expect(await red.using(() => 'done')).toBe('done')
})

it('nor is one that was taken later, and did not count yet', async () => {
  const { clock, engines, red } = stageQuorum()
  const [first, second, late] = engines
  const [release, never] = [gate(), gate()]
  for (const engine of [first, second])
    engine.direction = async (operation, run) => {
      // Without an answer to that the new vote does not count.
      if (operation.op === 'lock.renew') await never.opened
      if (operation.op === 'lock.release') await release.opened
      return run()
    }
  let taken = 0
  late.direction = async (operation, run) => {
    if (operation.op === 'lock.acquire' && ++taken === 1)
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
  expect(taken).toBe(2)
})

it('but a vote that was stolen and taken again does not undo the theft', async () => {
  const { clock, engines, red } = stageQuorum({ apart: true })
  const [, second, third] = engines
  const held = await red.acquire()
  const steal = (engine: StagedEngine) =>
    engine.execute({ op: 'lock.force', name: 'x', owners: [held.owner] }, newDelivery())
  await clock.advance(1)
  await steal(second)
  second.direction = async (operation, run) => {
    const reply = await run()
    if (operation.op === 'lock.acquire') await steal(third)
    return reply
  }
  await clock.advance(15_000)
  expect(held.signal.reason).toMatchObject({ reason: 'stolen' })
  expect(await held.release()).toBe('stolen')
})

it('a vote whose answer comes too late frees nothing under the holder', async () => {
  const { clock, engines, red, others } = stageQuorum()
  engines[2].direction = lateGrants(clock)
  const held = await red.acquire()
  await clock.advance(1_000)
  expect(await others().tryAcquire()).toBeNull()
  expect(held.held).toBe(true)
  expect(await held.release()).toBe('released')
  expect(await others().tryAcquire()).not.toBeNull()
})

it('nor is it a theft when the lock is released before that vote is asked for again', async () => {
  const { clock, engines, red, others } = stageQuorum()
  engines[2].direction = lateGrants(clock)
  const held = await red.acquire()
  await clock.advance(501)
  expect(await held.release()).toBe('released')
  expect(await others().tryAcquire()).not.toBeNull()
})

it('closing while a vote is still on its way frees nothing under the work', async () => {
  const { clock, engines, runtimes, red, others } = stageQuorum()
  engines[2].direction = lateGrants(clock)
  const done = gate()
  const work = red.using(() => done.opened)
  await clock.advance(1)
  const closed = Promise.all(runtimes.map((runtime) => runtime.close()))
  await clock.advance(1_000)
  expect(await others().tryAcquire()).toBeNull()
  done.open()
  await work
  await closed
  expect(await others().tryAcquire()).not.toBeNull()
})

it.each([0, 100])('a member that closes with a drain of %d ms gives such a vote back', async (drain) => {
  const { clock, engines, runtimes, red } = stageQuorum({ apart: true })
  engines[2].direction = lateGrants(clock)
  const held = await red.acquire()
  const closed = runtimes[2]?.close(drain)
  await clock.advance(drain)
  await closed
  expect(await engines[2].execute({ op: 'lock.inspect', name: 'x' }, newDelivery())).toEqual({
    outcome: 'free',
  })
  expect(held.held).toBe(true)
})
