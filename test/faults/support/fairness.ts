/** Helpers that measure how fairly two Holdfast instances in one process share an object. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Holdfast } from '../../../src/index.ts'
import type { ClientName } from '../../contract/plan.ts'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { HoldfastGroup } from './clients.ts'
import { channelOf } from './fixture.ts'
import { OTHER_OWNER } from './helpers.ts'

const TURNS = 100

/** An object that admits one caller at a time. */
export interface Exclusive {
  using(work: () => Promise<void>): Promise<void>
}

/** Lets the sides compete for 100 turns, and returns how many each side got. */
export async function countTurns(sides: readonly Exclusive[], callers: number): Promise<readonly number[]> {
  const turns = sides.map(() => 0)
  let left = TURNS
  const call = async (shared: Exclusive, side: number): Promise<void> => {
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

/** Asserts that each side got more than a tenth of the turns. */
export function expectNoStarvation(turns: readonly number[], name = 'lock'): void {
  expect(Math.min(...turns), `${name}: ${turns.join(' to ')}`).toBeGreaterThan(TURNS / 10)
}

/** Makes the instance wait once. Otherwise all turns could be over before its subscriber has connected. */
async function openSubscriber(holdfast: Holdfast, server: RedisServer, name: string): Promise<void> {
  await server.send('HSET', name, OTHER_OWNER, 1)
  await server.send('PEXPIRE', name, 60_000)
  const waiting = holdfast.lock(name).using(() => undefined)
  const isSubscribed = async (): Promise<boolean> => (await server.send('PUBLISH', channelOf(name), 0)) === 1
  await eventually(isSubscribed, 'the waiter has subscribed')
  await holdfast.lock(name).forceRelease()
  await waiting
}

/** Starts a server and two Holdfast instances, each with its own client. */
export async function openPair(
  libraries: readonly [ClientName, ClientName],
): Promise<AsyncDisposable & { readonly both: Holdfast[] }> {
  const server = await startRedis()
  const group = new HoldfastGroup()
  const both: Holdfast[] = []
  for (const library of libraries) both.push(await group.open(library, { kind: 'server', port: server.port }))
  for (const [i, holdfast] of both.entries()) await openSubscriber(holdfast, server, `warm-up:${i}`)
  return {
    both,
    [Symbol.asyncDispose]: async () => {
      await group[Symbol.asyncDispose]()
      await server[Symbol.asyncDispose]()
    },
  }
}
