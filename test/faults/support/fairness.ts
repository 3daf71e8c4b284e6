/** Two `Holdfast` of one process that want the same, and how often each of them had it. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Holdfast } from '../../../src/index.js'
import type { ClientName } from '../../contract/plan.js'
import { startRedis } from '../../support/server.js'
import { Crowd } from './clients.js'

const TURNS = 100

/** Something that one at a time can have. */
export interface Shared {
  using(work: () => Promise<void>): Promise<void>
}

/** How many turns each had when there were so many in all. */
export async function turnsOf(sides: readonly Shared[], callers: number): Promise<readonly number[]> {
  const turns = sides.map(() => 0)
  let left = TURNS
  const call = async (shared: Shared, side: number): Promise<void> => {
    while (left > 0)
      await shared.using(async () => {
        left -= 1
        turns[side] = (turns[side] ?? 0) + 1
        await sleep(1)
      })
  }
  await Promise.all(
    sides.flatMap((shared, side) => Array.from({ length: callers }, () => call(shared, side))),
  )
  return turns
}

/** Half and half would be best; nobody is to have nearly nothing. */
export function expectShared(turns: readonly number[], name = 'lock'): void {
  expect(Math.min(...turns), `${name}: ${turns.join(' to ')}`).toBeGreaterThan(TURNS / 10)
}

/** Two, over clients of their own, on one server. */
export async function pair(
  libraries: readonly [ClientName, ClientName],
): Promise<AsyncDisposable & { readonly both: Holdfast[] }> {
  const server = await startRedis()
  const crowd = new Crowd()
  const both: Holdfast[] = []
  for (const library of libraries) both.push(await crowd.join(library, { kind: 'server', port: server.port }))
  return {
    both,
    [Symbol.asyncDispose]: async () => {
      await crowd[Symbol.asyncDispose]()
      await server[Symbol.asyncDispose]()
    },
  }
}
