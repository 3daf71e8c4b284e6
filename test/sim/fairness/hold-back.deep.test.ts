import { afterAll, expect, test, vi } from 'vitest'
import { REAL_TIMEOUT_MS } from '../each-test.ts'
import { Servers } from '../search/deployments.ts'
import { runScenario } from '../search/run.ts'
import type { StoreName } from '../search/scenario.ts'
import { serviceByCaller } from './compare.ts'
import { behindLongHolder, scenarioOf, type Workload } from './workloads.ts'

vi.setConfig({ testTimeout: REAL_TIMEOUT_MS })

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

const OBJECTS = ['readWriteLock', 'permitSemaphore', 'semaphore'] as const
const workloads = OBJECTS.flatMap((object) => Object.entries(behindLongHolder(object)))
const cases: (readonly [string, StoreName, Workload])[] = [
  ...workloads.map(([name, workload]) => [name, 'memory', workload] as const),
  // The stores differ only in how they keep the pause, which matters most between processes.
  ...(['redis', 'postgres'] as const).flatMap((store) =>
    workloads
      .filter(([name]) => /^(readWriteLock|permitSemaphore).*six processes/.test(name))
      .map(([name, workload]) => [name, store, workload] as const),
  ),
]

test.each(cases)('%s, on %s: others are held back at most half of the time', async (_, store, workload) => {
  const scenario = { ...scenarioOf(workload, store, 1), durationMs: 25_000 }
  const history = await runScenario(scenario, servers)
  const { probes, small } = serviceByCaller(workload, history, scenario.durationMs)
  expect(history.findings).toEqual([])
  expect(probes?.served).toBeGreaterThanOrEqual(0.5)
  expect(small?.served).toBeGreaterThanOrEqual(0.5)
})
