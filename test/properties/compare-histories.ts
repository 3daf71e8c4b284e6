/** Drawn histories on two sides, many of them at once. */
import fc from 'fast-check'
import { expect } from 'vitest'

/** Sends a history, and gives what judges it: that throws at the first step after which the sides disagree. */
export type SendHistory<H> = (history: H) => Promise<() => Promise<void>>

export interface SampleOptions {
  readonly numRuns: number
  /** Omitted: the usual one. */
  readonly seed?: number
}

/** So many are sent before the first is judged: on a busy machine, to wait for a reply takes longer than all the rest. */
const PIPELINE_DEPTH = 25

/** Fails if the sides disagree, with fast-check's seed and the shortest history that it finds. */
export async function expectAgreement<H>(
  histories: fc.Arbitrary<H>,
  send: SendHistory<H>,
  options: SampleOptions,
): Promise<void> {
  const parameters = { seed: fc.readConfigureGlobal().seed ?? Date.now() % 2 ** 31, ...options }
  const error = await firstError(fc.sample(histories, parameters), send)
  if (error === undefined) return
  const property = fc.asyncProperty(histories, async (history) => (await send(history))())
  await fc.assert(property, parameters)
  // It draws the same histories: one that fails among others only is no less wrong.
  throw error
}

/** Fails if the sides agree although something is broken on purpose. */
export async function expectDisagreement<H>(
  histories: fc.Arbitrary<H>,
  send: SendHistory<H>,
  options: SampleOptions,
): Promise<void> {
  const error = await firstError(fc.sample(histories, options), send)
  expect(String(error)).toContain('after step')
}

async function firstError<H>(histories: readonly H[], send: SendHistory<H>): Promise<Error | undefined> {
  for (let i = 0; i < histories.length; i += PIPELINE_DEPTH) {
    const checks: (() => Promise<void>)[] = []
    for (const history of histories.slice(i, i + PIPELINE_DEPTH)) checks.push(await send(history))
    for (const check of checks) {
      try {
        await check()
      } catch (error) {
        return error instanceof Error ? error : new Error(String(error))
      }
    }
  }
  return undefined
}
