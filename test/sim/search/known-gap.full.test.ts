import { afterAll, expect, test, vi } from 'vitest'
import { currentProcess } from '../core/process.ts'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from './deployments.ts'
import { KNOWN_GAPS } from './known-gap.ts'
import { libraryOf, type LoadLibrary } from './library.ts'
import { runScenario } from './run.ts'
import type { Fault, ProcessSpec } from './scenario.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/** With a latency of 100 ms, the handshake of the next connection lasts from at most 350 ms to at least 500 ms. */
const DURING_HANDSHAKE = [{ atMs: 1_000 }, { atMs: 1_425 }]
const WITH_COMMAND = [{ atMs: 2_000, aim: 'call' }] as const

/** Resets the connections of a process that holds a permit which only it can return, and reads at 2.2 s. */
async function runWithResets(
  resets: readonly Pick<Fault, 'atMs' | 'aim'>[],
  spec: Partial<ProcessSpec>,
  library?: LoadLibrary,
) {
  const callers = [
    { object: 'semaphore', holdMs: [2_000, 2_000], pauseMs: [0, 0] },
    { object: 'readWriteLock', holdMs: [10, 10], pauseMs: [2_200, 2_200] },
  ] as const
  const { findings, knownGaps } = await runScenario(
    {
      seed: 1,
      store: 'redis',
      durationMs: 3_000,
      options: { lockWatchdogTimeout: 3_000 },
      processes: [{ callers, client: 'node-redis 5', latencyMs: 100, ...spec }],
      faults: resets.map((reset) => ({ kind: 'reset connections', process: 0, ...reset, durationMs: 0 })),
    },
    servers,
    library,
  )
  return { violations: findings.map(({ check }) => check), knownGaps }
}

test("a reset during the handshake of a user's node-redis 5.9 client is a known gap, and no violation", async () => {
  expect(await runWithResets(DURING_HANDSHAKE, {})).toEqual({
    violations: [],
    knownGaps: [KNOWN_GAPS.handshake],
  })
})

test('a reset after the handshake is no known gap', async () => {
  expect(await runWithResets([{ atMs: 1_000 }, { atMs: 1_900 }], {})).toEqual({
    violations: [],
    knownGaps: [],
  })
})

test.each(['node-redis 5', 'node-redis 6'] as const)(
  '%s recovers from a reset in the turn of a command',
  async (client) => {
    expect(await runWithResets(WITH_COMMAND, { client })).toEqual({ violations: [], knownGaps: [] })
  },
)

test('a node-redis 5.9 client that never reconnects for another reason causes a violation', async () => {
  const withoutNewConnections: LoadLibrary = (...args) => {
    const process = currentProcess()
    if (process?.name === 'p0') setTimeout(() => (process.link.newConnections = 'ignored'), 1_500)
    return libraryOf()(...args)
  }
  const { violations, knownGaps } = await runWithResets(DURING_HANDSHAKE, {}, withoutNewConnections)
  expect(knownGaps).toEqual([])
  expect(violations).not.toEqual([])
})
