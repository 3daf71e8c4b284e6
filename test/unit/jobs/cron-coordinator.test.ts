/** The process of a background task waits 5 s for its grant, and never releases one that comes later. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { connect } from '../../../src/index.ts'
import { systemClock } from '../../../src/util/clock.ts'

/** Asks for a tick from a function with this name, `lateMs` after its time. The store's answer takes `answerMs`. */
async function ask(caller: string, lateMs: number, answerMs: number) {
  await using holdfast = await connect('memory:', { commandTimeout: 60_000, identity: false })
  const coordinator = holdfast.cronCoordinator()
  const nowMs = Date.now()
  const key = `x:${new Date(nowMs - lateMs).toJSON()}`
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(systemClock, 'wall').mockReturnValue(nowMs)
  const startMs = systemClock.now()
  const now = vi.spyOn(systemClock, 'now').mockReturnValue(startMs)
  // As on Bun, the frame has no class name.
  const call = Object.defineProperty(() => coordinator.shouldRun(key), 'name', { value: caller })
  const answer = call().catch(String)
  now.mockReturnValue(startMs + answerMs)
  const result = [await answer, await holdfast.lock('x').isLocked()]
  await coordinator.onComplete(key)
  return result
}

test.for([
  ['handleShouldRun', 0, 5_000],
  ['handleShouldRun', 5_000, 0],
  ['unknown', 0, 5_000],
] as const)(
  'releases a grant for %s, which asks %i ms late and waits %i ms',
  async ([caller, lateMs, ms]) => {
    expect(await ask(caller, lateMs, ms)).toEqual([expect.stringContaining('too late'), false])
  },
)

test.for([
  ['handleShouldRun', 2_000, 2_000],
  ['unknown', 5_000, 4_000],
  ['runCoordinated', 5_000, 5_000],
] as const)('keeps a grant for %s, which asks %i ms late and waits %i ms', async ([caller, lateMs, ms]) => {
  expect(await ask(caller, lateMs, ms)).toEqual([true, true])
})

test('a background task that asks too late leaves the tick to other hosts', async () => {
  await using holdfast = await connect(`memory:${crypto.randomUUID()}`)
  const at = new Date(Date.now() - 6_000)
  const handleShouldRun = () => holdfast.cronCoordinator().shouldRun(`x:${at.toJSON()}`)
  await expect(handleShouldRun()).rejects.toThrow('too late')
  expect(await holdfast.once('x', { at }, () => 1)).toEqual({ ran: true, value: 1 })
})
