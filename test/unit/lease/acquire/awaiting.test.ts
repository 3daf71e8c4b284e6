/** Stack traces show whether a holder awaits a call, even if the application has customised them. */
import { setFlagsFromString } from 'node:v8'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { isAwaitedByHolder, type AwaitStatus } from '../../../../src/lease/acquire/awaiting.ts'
import { returnFrame, takeFrame } from '../../../../src/lease/commands/holder-frame.ts'
import { eventLoopTurns } from '../../../contract/concurrency.ts'

type Check = () => Promise<AwaitStatus>

/**
 * Runs `work` in a holder's frame, and passes it a function that checks whether that holder awaits the caller.
 */
async function inHolderFrame<T>(
  work: (check: Check) => T | PromiseLike<T>,
  callbackIsAsync = true,
): Promise<T> {
  const frame = takeFrame()
  const check = async (): Promise<AwaitStatus> => await isAwaitedByHolder({ frame, isAsync: callbackIsAsync })
  return frame.wait(
    () => work(check),
    () => {
      returnFrame(frame)
    },
  )
}

const notAwaited = async (check: Check): Promise<AwaitStatus> => {
  const results: Promise<AwaitStatus>[] = [check()]
  await eventLoopTurns()
  return (await Promise.all(results))[0] ?? 'unseen'
}

const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace')
const { stackTraceLimit } = Error

beforeEach(() => {
  vi.restoreAllMocks()
})

afterEach(() => {
  Object.assign(Error, { prepareStackTrace, stackTraceLimit })
})

it('isAwaitedByHolder() distinguishes an awaited call from one that is not awaited', async () => {
  expect(await inHolderFrame(async (check) => await check())).toBe('yes')
  expect(await inHolderFrame(notAwaited)).toBe('no')
})

it("isAwaitedByHolder() returns 'yes' when an outer holder, or a later holder in the same frame, awaits the call", async () => {
  const checks: Check[] = []
  await inHolderFrame((check) => checks.push(check))
  const later = inHolderFrame(async () => await (checks[0]?.() ?? 'unseen'))
  // The later holder reuses the finished holder's frame, so the earlier check finds that frame.
  expect(await later).toBe('yes')
  expect(await inHolderFrame((check) => inHolderFrame(async () => await check()))).toBe('yes')
  expect(await inHolderFrame((check) => inHolderFrame(() => notAwaited(check)))).toBe('no')
})

it("isAwaitedByHolder() returns 'no' when a synchronous callback starts a call without awaiting it", async () => {
  const pay = async (check: Check): Promise<AwaitStatus> => await check()
  expect(await inHolderFrame((check) => notAwaited(() => pay(check)), false)).toBe('no')
})

it("isAwaitedByHolder() returns 'unseen' under --no-async-stack-traces", async () => {
  setFlagsFromString('--no-async-stack-traces')
  try {
    expect(await inHolderFrame(async (check) => await check())).toBe('unseen')
  } finally {
    setFlagsFromString('--async-stack-traces')
  }
})

it("isAwaitedByHolder() neither uses nor changes the application's prepareStackTrace and stackTraceLimit", async () => {
  const formatter = vi.fn(() => 'nothing')
  const answers = []
  for (const limit of [0, 1, Infinity]) {
    Object.assign(Error, { prepareStackTrace: formatter, stackTraceLimit: limit })
    answers.push(await inHolderFrame(async (check) => await check()), await inHolderFrame(notAwaited))
    expect([Reflect.get(Error, 'prepareStackTrace'), Error.stackTraceLimit]).toEqual([formatter, limit])
  }
  expect(answers).toEqual(['yes', 'no', 'yes', 'no', 'yes', 'no'])
  expect(formatter).not.toHaveBeenCalled()
})

it("isAwaitedByHolder() returns 'unseen' if Error.prepareStackTrace cannot be replaced", async () => {
  const reflectSet = vi.spyOn(Reflect, 'set').mockReturnValue(false)
  Error.prepareStackTrace = () => 'frozen'
  expect(await inHolderFrame(async (check) => await check())).toBe('unseen')
  reflectSet.mockRestore()
})
