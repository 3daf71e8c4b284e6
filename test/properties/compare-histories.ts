/** Drawn histories on two sides, many of them at once. */
import fc from 'fast-check'
import { expect } from 'vitest'

/** Sends a history, and gives what judges it: that throws at the first step after which the sides disagree. */
export type Send<H> = (history: H) => Promise<() => Promise<void>>

export interface Draw {
  readonly numRuns: number
  /** Omitted: the usual one. */
  readonly seed?: number
}

/** So many are sent before the first is judged: on a busy machine, to wait for a reply takes longer than all the rest. */
const AT_ONCE = 25

/** Fails if the sides disagree, with fast-check's seed and the shortest history that it finds. */
export async function agree<H>(histories: fc.Arbitrary<H>, send: Send<H>, draw: Draw): Promise<void> {
  const same = { seed: fc.readConfigureGlobal().seed ?? Date.now() % 2 ** 31, ...draw }
  const error = await firstError(fc.sample(histories, same), send)
  if (error === undefined) return
  const property = fc.asyncProperty(histories, async (history) => (await send(history))())
  await fc.assert(property, same)
  // It draws the same histories: one that fails among others only is no less wrong.
  throw error
}

/** Fails if the sides agree although something is broken on purpose. */
export async function disagree<H>(histories: fc.Arbitrary<H>, send: Send<H>, draw: Draw): Promise<void> {
  const error = await firstError(fc.sample(histories, draw), send)
  expect(String(error)).toContain('after step')
}

async function firstError<H>(histories: readonly H[], send: Send<H>): Promise<Error | undefined> {
  for (let i = 0; i < histories.length; i += AT_ONCE) {
    const judges: (() => Promise<void>)[] = []
    for (const history of histories.slice(i, i + AT_ONCE)) judges.push(await send(history))
    for (const judge of judges) {
      try {
        await judge()
      } catch (error) {
        return error instanceof Error ? error : new Error(String(error))
      }
    }
  }
  return undefined
}
