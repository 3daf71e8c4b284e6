import assert from 'node:assert/strict'
import { expect, test } from 'vitest'
import { checkWatchdogExpiry } from '../../../safety/checks/expiry.ts'
import { topologyFault } from '../../../safety/faults/fault.ts'
import { REPLICAS_FAULTS } from '../../../safety/faults/replicas.ts'
import { Coordinator } from '../../../safety/runner/coordinator.ts'
import { lockSpecsFor } from '../../../safety/workloads/lock-specs.ts'

/** Makes each replica need several leases to load a snapshot. */
const slowLoading = topologyFault('replicas', 'slow loading', async ({ servers }) => {
  await servers.primary.send('DEBUG', 'POPULATE', 2_000)
  for (const replica of servers.replicas) await replica.send('CONFIG', 'SET', 'key-load-delay', 1_500)
})

test('replicas that load a snapshot confirm no renewal, so that time is a fault and the wait for the snapshot is not', async () => {
  await using coordinator = await Coordinator.open({
    topology: 'replicas',
    acks: 'all',
    seed: 'full sync',
    workerCount: 2,
    specs: lockSpecsFor(['lock', 'fair', 'fenced', 'spin'], { spread: false, mutexes: true }),
    clockTokens: true,
    clients: ['ioredis'],
    profile: { longHoldRate: 1, singleAttemptRate: 0, fixedLeaseRate: 0, pauseMs: 1 },
    source: new URL('../../../src/index.ts', import.meta.url).href,
  })
  await coordinator.inject(slowLoading)

  await coordinator.inject(REPLICAS_FAULTS.fullSync)

  const history = coordinator.history()
  expect(history.holds.filter(({ lost }) => lost?.reason === 'expired')).not.toEqual([])
  expect(checkWatchdogExpiry(history)).toEqual([])
  const [, forced, loading] = history.faults
  assert.ok(forced && loading)
  const grantsBetween = history.holds.filter(
    ({ grantedAt }) => grantedAt > forced.to && grantedAt < loading.from,
  )
  expect(grantsBetween.length).toBeGreaterThan(history.config.locks.length)
}, 300_000)
