import { expect, test } from 'vitest'
import { newDelivery } from '../../../../../src/engine/engine.ts'
import type { ClientAdapter } from '../../../../../src/stores/redis/clients/adapter.ts'
import { GrantGate } from '../../../../../src/stores/redis/lost-locks/grant-gate.ts'
import { ServerState } from '../../../../../src/stores/redis/server-state.ts'
import { ManualClock } from '../../../../../src/util/clock.ts'
import { markHandled } from '../../../../faults/support/helpers.ts'

const ACQUIRE = { op: 'lock.acquire', name: 'a', owner: 'o:1', count: 1, leaseMs: 9_000 } as const

/** Returns a gate whose server answers INFO with the fields that `answer` returns, and grants every acquire. */
function gateOver(answer: (connection: { connectionGeneration: number }) => object) {
  const clock = new ManualClock()
  const adapter = {
    connectionGeneration: 0,
    primaryOf: () => '',
    query: (): Promise<string> => {
      const lines = Object.entries(answer(adapter)).map(([name, value]) => `${name}:${String(value)}`)
      return Promise.resolve(lines.join('\r\n'))
    },
  } satisfies Partial<ClientAdapter>
  const state = new ServerState(adapter as Partial<ClientAdapter> as ClientAdapter, clock, 60_000)
  const granted = Promise.resolve({ outcome: 'granted' } as const)
  const gate = new GrantGate(state, clock, { execute: () => granted as Promise<never> })
  return async (delivery = newDelivery()) => {
    const reply = markHandled(gate.admit<typeof ACQUIRE>(ACQUIRE, granted, delivery))
    await clock.advance(10_000)
    return reply
  }
}

test('a grant is not admitted by a reading that was under way when the client reconnected', async () => {
  const admit = gateOver((connection) => {
    if (connection.connectionGeneration > 0)
      return { run_id: 'new', server_time_usec: 101e6, uptime_in_seconds: 0 }
    connection.connectionGeneration = 1
    return { run_id: 'old', server_time_usec: 100e6, uptime_in_seconds: 100 }
  })
  const delivery = newDelivery()
  expect(await admit(delivery)).toEqual({ outcome: 'granted' })
  expect(delivery.obstacle).toMatch(/has just restarted/)
})

test('a lease that is shorter than the pause after a restart does not expire in it, and so keeps its turn', async () => {
  const clock = new ManualClock()
  let info = 'run_id:old\r\nserver_time_usec:100000000\r\nuptime_in_seconds:100'
  const adapter = { connectionGeneration: 0, primaryOf: () => '', query: () => Promise.resolve(info) }
  const state = new ServerState(adapter as Partial<ClientAdapter> as ClientAdapter, clock, 60_000)
  const [acquire, delivery] = [{ ...ACQUIRE, leaseMs: 900 }, newDelivery()]
  const sentAt: number[] = []
  const execute = () => {
    sentAt.push(clock.now())
    return gate.admit<typeof acquire>(
      acquire,
      Promise.resolve({ outcome: 'granted' }),
      delivery,
    ) as Promise<never>
  }
  const gate: GrantGate = new GrantGate(state, clock, { execute })
  await state.read('a')
  info = 'run_id:new\r\nserver_time_usec:101000000\r\nuptime_in_seconds:0'
  adapter.connectionGeneration = 1
  const startMs = clock.now()
  const reply = markHandled(execute())
  await clock.advance(10_000)
  expect(await reply).toEqual({ outcome: 'granted' })
  expect(sentAt.map((atMs) => atMs - startMs)).toEqual([0, 300, 600, 900, 1_200, 1_500, 1_800, 2_000])
  expect(delivery.firstSentAtMs).toBe(startMs + 2_000)
})

test('a grant that is withheld because of evictions has an unknown outcome, so that the caller undoes it', async () => {
  const full = { run_id: 'a', uptime_in_seconds: 1, maxmemory: 1, used_memory: 1 }
  let evicted = 0
  const admit = gateOver(() => ({
    ...full,
    maxmemory_policy: 'allkeys-random',
    evicted_keys: (evicted += 100),
  }))
  await expect(admit()).rejects.toMatchObject({
    message: expect.stringContaining('is evicting keys') as unknown,
    outcome: 'unknown',
  })
})

test("an eviction on one of a cluster's primaries counts for 30 s, whatever the others report", async () => {
  const clock = new ManualClock()
  const adapter: Partial<ClientAdapter> = {
    primaryOf: (key) => key,
    query: (_, key) =>
      Promise.resolve(`run_id:${key}\r\nuptime_in_seconds:1\r\nevicted_keys:${key === 'full' ? 1 : 0}`),
  }
  const state = new ServerState(adapter as ClientAdapter, clock, 60_000)
  const gate = new GrantGate(state, clock, { execute: () => expect.unreachable() })
  await state.read('full')
  await clock.advance(29_999)
  await state.read('roomy')
  expect(gate.hasSeenEvictions).toBe(true)
  await clock.advance(1)
  expect(gate.hasSeenEvictions).toBe(false)
})
