/** The arguments and metrics of `singleFlight`. Its behaviour is in test/contract/single-flight.suite.ts. */
import { expect, test, vi } from 'vitest'
import { SingleFlights } from '../../../src/jobs/single-flight.ts'
import { runtimeFixture, trackPromise, unavailable } from '../../support/intercepting-engine.ts'
import { inMemory, MetricsCollector } from '../otel/metrics-collector.ts'

const TARGET = { type: 'lock', name: 'x', displayName: 'x' } as const

test.for([
  [{ check: undefined }, 'check must be a function, but is undefined'],
  [{ waitTime: -1 }, 'waitTime must be from 0'],
  [{ signal: {} }, 'signal must be an AbortSignal'],
  [{ within: {} }, "Unknown key 'within' in single flight options"],
  [{ signal: AbortSignal.abort(new Error('aborted early')) }, 'aborted early'],
] as const)('rejects %j before it calls check', async ([options, message]) => {
  const holdfast = await inMemory()
  const check = vi.fn(() => 'stored')
  await expect(holdfast.singleFlight('n', { check, ...(options as object) }, () => '')).rejects.toThrow(
    message,
  )
  expect(check).not.toHaveBeenCalled()
})

test('rejects an invalid name, and missing options or work', async () => {
  const holdfast = await inMemory()
  const check = () => 'stored'
  await expect(holdfast.singleFlight('', { check }, check)).rejects.toThrow('name must not be empty')
  await expect(holdfast.singleFlight('n', check as never, check)).rejects.toThrow('options must be an object')
  await expect(holdfast.singleFlight('n', { check }, 1 as never)).rejects.toThrow(
    'callback must be a function',
  )
})

test('checks once more before it reports an unavailable store', async () => {
  const { runtime, engine, clock } = runtimeFixture()
  engine.interceptor = () => unavailable('not-applied')
  const check = vi.fn<() => string | undefined>(() => 'saved').mockReturnValueOnce(undefined)
  const call = trackPromise(new SingleFlights(runtime).join(TARGET, { check, waitTime: 1_000 }, () => 'ran'))
  await clock.advance(2_000)
  expect(call.value).toBe('saved')
})

/** Calls of one name, whose work lasts until the test settles it. */
function flights() {
  const { runtime, clock, lock } = runtimeFixture()
  const singleFlights = new SingleFlights(runtime)
  const runs: { resolve: (value: string) => void; reject: (error: Error) => void }[] = []
  const work = () => new Promise<string>((resolve, reject) => runs.push({ resolve, reject }))
  const call = (options = {}) =>
    trackPromise(singleFlights.join(TARGET, { check: () => undefined, ...options }, work))
  return { clock, lock, runs, call }
}

test('a caller that joins after another has given up still shares the failure of the running work', async () => {
  const { clock, runs, call } = flights()
  call()
  call({ waitTime: 100 })
  await clock.advance(200)
  const late = call()
  await clock.advance(0)
  runs[0]?.reject(new Error('refused'))
  await clock.advance(0)
  expect([runs.length, late.error]).toEqual([1, new Error('refused')])
})

test('work that ends after it has lost its lock does not answer the callers of the next run', async () => {
  const { clock, lock, runs, call } = flights()
  call()
  await clock.advance(0)
  await lock().forceRelease()
  await clock.advance(10_000)
  const later = [call(), call()]
  await clock.advance(0)
  for (const [i, { resolve }] of runs.entries()) {
    resolve(`run ${i + 1}`)
    await clock.advance(0)
  }
  expect(later).toMatchObject([{ value: 'run 2' }, { value: 'run 2' }])
})

test('the `flights` metric counts each call by its outcome', async () => {
  const collector = new MetricsCollector()
  const holdfast = await inMemory()
  const call = (value: number | undefined, work: () => Promise<number>) =>
    holdfast.singleFlight('n', { check: () => value }, work)
  const succeed = () => Promise.resolve(1)
  await Promise.all([undefined, undefined, undefined, 1, 1, 1].map((value) => call(value, succeed)))
  await expect(call(undefined, () => Promise.reject(new Error('refused')))).rejects.toThrow('refused')
  const totals = ['ran', 'shared', 'found', 'failed'].map((outcome) =>
    collector.total('holdfast.job.flights', { outcome }),
  )
  expect(await Promise.all(totals)).toEqual([1, 2, 3, 1])
})

test("held() names the caller's source location", async () => {
  const holdfast = await inMemory()
  const options = { check: () => undefined, signal: new AbortController().signal }
  const place = await holdfast.singleFlight('n', options, () => holdfast.held()[0]?.place)
  expect(place).toContain('single-flight.test.ts')
})
