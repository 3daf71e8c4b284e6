/** Scenarios with release requests. `npm run simulate -- --requests` searches random ones. */
import { afterAll, expect, test } from 'vitest'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from './deployments.ts'
import { runScenario } from './run.ts'
import type { FaultKind, ObjectKind, Scenario, StoreName } from './scenario.ts'

const TIMEOUT = { timeout: REAL_TIMEOUT_MS }

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

/** Runs a scenario that must violate no check, and returns how many holders were asked to release. */
async function countReached(scenario: Scenario): Promise<number> {
  const { findings, timeline } = await runScenario(scenario, servers)
  expect(findings).toEqual([])
  return timeline.filter(({ text }) => text.endsWith('is asked to release')).length
}

/** Short holds, with pauses in which the lock is often free, so that no later request hides a missed or false one. */
function busyScenario(store: StoreName, object: ObjectKind, faultKind: FaultKind | undefined): Scenario {
  const chances = { using: 0.5, abort: 0.1, nest: 0.1, leaseTime: 0.1 }
  const caller = { object, holdMs: [5, 120], pauseMs: [0, 500], chances } as const
  // Without messages, most calls wait for a poll, so the run must be longer to have as many.
  const durationMs = faultKind === 'lose messages' ? 120_000 : store === 'postgres' ? 2_000 : 5_000
  const faults = [0, 1, 2].flatMap((process) =>
    faultKind === undefined || (process > 0 && ['kill', 'close'].includes(faultKind))
      ? []
      : [{ kind: faultKind, process, atMs: 500 + 500 * process, durationMs: durationMs / 2 }],
  )
  return {
    seed: 1,
    store,
    durationMs,
    options: { lockWatchdogTimeout: 3_000 },
    processes: [0.1, 1, 4].map((latencyMs) => ({ callers: [caller, caller], latencyMs })),
    faults,
    hasReleaseRequests: true,
  }
}

test.for([
  ['memory', 'lock', undefined],
  ['memory', 'mutex', 'kill'],
  ['memory', 'fairLock', 'close'],
  ['redis', 'fairLock', undefined],
  ['redis', 'mutex', 'lose messages'],
  ['redis', 'lock', 'lose replies'],
  ['redis', 'fencedLock', 'reset connections'],
  ['redis', 'lock', 'deliver requests late'],
  ['postgres', 'lock', undefined],
  ['postgres', 'lock', 'lose replies'],
] as const)(
  'requests on %s reach the right calls of a %s (fault: %s)',
  TIMEOUT,
  async ([store, object, fault]) => {
    expect(await countReached(busyScenario(store, object, fault))).toBeGreaterThan(0)
  },
)

test('requests reach the right calls if their record expires during holds and waits', TIMEOUT, async () => {
  const callers = [{ object: 'lock', holdMs: [310_000, 400_000], pauseMs: [0, 400_000] }] as const
  const scenario: Scenario = {
    seed: 1,
    store: 'redis',
    durationMs: 2_400_000,
    options: { lockWatchdogTimeout: 90_000, identity: false },
    processes: [{ callers }, { callers }, { callers }],
    faults: [],
    hasReleaseRequests: true,
  }
  expect(await countReached(scenario)).toBeGreaterThan(0)
})

test(
  'a lease that is not renewed may run out while its holder waits for a lost request',
  TIMEOUT,
  async () => {
    const callers = [
      { object: 'lock', holdMs: [5, 120], pauseMs: [0, 500], waitTimes: [400], chances: { leaseTime: 1 } },
    ] as const
    const { findings, timeline } = await runScenario(
      {
        ...busyScenario('memory', 'lock', 'lose messages'),
        processes: [{ callers }, { callers }, { callers }],
      },
      servers,
    )
    expect(timeline.some(({ text }) => text.endsWith('expired'))).toBe(true)
    expect(findings).toEqual([])
  },
)
