/** Small scenarios for the faults that the search has found. `npm run simulate -- --help` explains the checks. */
import { afterAll, describe, expect, test, vi } from 'vitest'
import { REAL_TIMEOUT_MS } from './each-test.ts'
import { Servers } from './search/deployments.ts'
import { runScenario } from './search/run.ts'
import type { Caller, Scenario } from './search/scenario.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/** Returns the violations of a scenario, which by default has no faults and runs on Redis. */
async function violationsOf(scenario: Pick<Scenario, 'processes'> & Partial<Scenario>): Promise<string[]> {
  const defaults = {
    seed: 1,
    store: 'redis',
    durationMs: 8_000,
    options: { lockWatchdogTimeout: 3_000 },
    faults: [],
  } as const
  const { findings, holds } = await runScenario({ ...defaults, ...scenario }, servers)
  expect(holds.length).toBeGreaterThan(0)
  return findings.map(({ check, message }) => `${check}: ${message}`)
}

describe('a healthy server is not called unavailable', () => {
  const hurried = { holdMs: [5, 100], pauseMs: [20, 100], waitTimes: [300], overlapsCalls: true } as const

  test('if a reader has spent nearly all of its waitTime behind other local readers', async () => {
    const object = 'readWriteLock'
    const processes = [
      { callers: [{ object, isLarge: true, holdMs: [300, 400], pauseMs: [200, 300] }] },
      { callers: [{ object, ...hurried }], latencyMs: 15 },
    ] as const
    expect(await violationsOf({ processes })).toEqual([])
  })

  test('if a local writer has held a reader back until just before its waitTime ends', async () => {
    const object = 'readWriteLock'
    const callers = [
      { object, isLarge: true, holdMs: [600, 700], pauseMs: [100, 200] },
      { object, ...hurried, holdMs: [20, 60], waitTimes: [700] },
    ] as const
    expect(
      await violationsOf({ seed: 2, durationMs: 4_000, processes: [{ callers, latencyMs: 15 }] }),
    ).toEqual([])
  })

  test("if the waitTime of another call ended during its request to a red lock's member", async () => {
    const callers: Caller[] = [{ object: 'redLock', ...hurried }]
    expect(
      await violationsOf({
        processes: [
          { callers, latencyMs: 15 },
          { callers, latencyMs: 4 },
        ],
      }),
    ).toEqual([])
  })
})

test('a reader may be rejected while the confirmed transaction of another reader keeps the row locked', async () => {
  const reader = { object: 'readWriteLock', holdMs: [5, 20], pauseMs: [0, 1] } as const
  const confirming = { callers: [{ ...reader, chances: { confirm: 1 } }], entry: 'createHoldfast' } as const
  const processes = [
    confirming,
    confirming,
    confirming,
    { callers: [{ ...reader, waitTimes: [150] }], latencyMs: 4 },
  ]
  expect(await violationsOf({ store: 'postgres', durationMs: 2_000, processes })).toEqual([])
})

test('a multi-lock of free members does not wait behind a blocked one of its process', async () => {
  const object = 'multiLock'
  const multi = {
    object,
    isLarge: true,
    holdMs: [5, 20],
    pauseMs: [20, 300],
    waitTimes: [900],
    overlapsCalls: true,
  } as const
  const processes = [
    { callers: [{ object, holdMs: [8_000, 8_000], pauseMs: [0, 0] }] },
    { callers: [multi] },
  ] as const
  expect(await violationsOf({ store: 'memory', processes })).toEqual([])
})

describe('the queue of a lock', () => {
  const object = 'lock'

  test('lets no call time out behind dead waiters after the lease of a dead holder has expired', async () => {
    const holder = { callers: [{ object, holdMs: [9_000, 9_000], pauseMs: [0, 0] }] } as const
    const waiter = { callers: [{ object, holdMs: [5, 5], pauseMs: [50, 50] }] } as const
    const hurried = { callers: [{ object, holdMs: [5, 5], pauseMs: [100, 100], waitTimes: [450] }] } as const
    const doomed = [holder, waiter, waiter, waiter, waiter]
    const faults = doomed.map((_, process) => ({ kind: 'kill', process, atMs: 500, durationMs: 0 }) as const)
    const processes = [...doomed, hurried]
    expect(await violationsOf({ isFleet: true, durationMs: 4_000, processes, faults })).toEqual([])
  })
})
