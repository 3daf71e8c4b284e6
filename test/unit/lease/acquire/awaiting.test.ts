/** Whether a holder awaits a call is read from stack traces, whatever the program has made of these. */
import { setFlagsFromString } from 'node:v8'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { isAwaitedByHolder, type AwaitStatus } from '../../../../src/lease/acquire/awaiting.js'
import { returnFrame, takeFrame } from '../../../../src/lease/hold/holder-frame.js'
import { eventLoopTurns } from '../../../contract/concurrency.js'

type Ask = () => Promise<AwaitStatus>

/** Runs the work in a holder's frame; it gets what asks from there. */
async function held<T>(work: (ask: Ask) => T | PromiseLike<T>, shows = true): Promise<T> {
  const frame = takeFrame()
  const ask = async (): Promise<AwaitStatus> => await isAwaitedByHolder({ frame, isAsync: shows })
  return frame.wait(
    () => work(ask),
    () => {
      returnFrame(frame)
    },
  )
}

const notAwaited = async (ask: Ask): Promise<AwaitStatus> => {
  const asked: Promise<AwaitStatus>[] = [ask()]
  await eventLoopTurns()
  return (await Promise.all(asked))[0] ?? 'unseen'
}

const prepareStackTrace: unknown = Reflect.get(Error, 'prepareStackTrace')
const { stackTraceLimit } = Error

beforeEach(() => {
  vi.restoreAllMocks()
})

afterEach(() => {
  Object.assign(Error, { prepareStackTrace, stackTraceLimit })
})

it('tells a call that is awaited from one that is not', async () => {
  expect(await held(async (ask) => await ask())).toBe('yes')
  expect(await held(notAwaited)).toBe('no')
})

it('tells one holder from another, and from those before it', async () => {
  const asks: Ask[] = []
  await held((ask) => asks.push(ask))
  const later = held(async () => await (asks[0]?.() ?? 'unseen'))
  // The frame is in use again: whoever asks for the holder before it must not be taken for this one's.
  expect(await later).toBe('yes')
  expect(await held((ask) => held(async () => await ask()))).toBe('yes')
  expect(await held((ask) => held(() => notAwaited(ask)))).toBe('no')
})

it('sees by the functions that await the call that the program is not compiled to something older than those', async () => {
  const pay = async (ask: Ask): Promise<AwaitStatus> => await ask()
  expect(await held((ask) => notAwaited(() => pay(ask)), false)).toBe('no')
})

it('does not see anything with --no-async-stack-traces', async () => {
  setFlagsFromString('--no-async-stack-traces')
  try {
    expect(await held(async (ask) => await ask())).toBe('unseen')
  } finally {
    setFlagsFromString('--async-stack-traces')
  }
})

it('neither minds a formatter and a limit of the program, nor changes them', async () => {
  const formatter = vi.fn(() => 'nothing')
  const answers = []
  for (const limit of [0, 1, Infinity]) {
    Object.assign(Error, { prepareStackTrace: formatter, stackTraceLimit: limit })
    answers.push(await held(async (ask) => await ask()), await held(notAwaited))
    expect([Reflect.get(Error, 'prepareStackTrace'), Error.stackTraceLimit]).toEqual([formatter, limit])
  }
  expect(answers).toEqual(['yes', 'no', 'yes', 'no', 'yes', 'no'])
  expect(formatter).not.toHaveBeenCalled()
})

it('does not see it where the formatter of the program is frozen', async () => {
  const defineProperty = vi.spyOn(Reflect, 'set').mockReturnValue(false)
  Error.prepareStackTrace = () => 'frozen'
  expect(await held(async (ask) => await ask())).toBe('unseen')
  defineProperty.mockRestore()
})
