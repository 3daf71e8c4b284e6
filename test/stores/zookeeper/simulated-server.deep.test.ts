/** The search trusts a simulated ZooKeeper. These tests replay its requests on a real one. */
import { AssertionError } from 'node:assert'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { Servers } from '../../sim/search/deployments.ts'
import { generateScenario } from '../../sim/search/generate.ts'
import { runScenario } from '../../sim/search/run.ts'
import { EVENT_XID, OP } from '../../sim/stores/zookeeper-protocol.ts'
import { replay, REPLAY_OPTIONS } from '../../sim/stores/zookeeper-replay.ts'
import type { ServerStep } from '../../sim/stores/zookeeper.ts'
import type { DatabaseServer } from '../../support/databases/server.ts'
import { startZookeeper } from '../../support/zookeeper/server.ts'

const SEED_COUNT = 20

vi.setConfig({ testTimeout: 600_000 })

let real: DatabaseServer
beforeAll(async () => {
  real = await startZookeeper({ ...REPLAY_OPTIONS, version: '3.9' })
})
afterAll(() => real.stop())

/** Runs a seed, and returns what the simulated server did. */
async function stepsOf(seed: number, races: boolean): Promise<ServerStep[]> {
  await using servers = new Servers()
  const deploy = vi.spyOn(servers, 'deploy')
  await runScenario(generateScenario(seed, { store: 'zookeeper', races }), servers)
  const [deployment] = deploy.mock.settledResults
  return (deployment?.type === 'fulfilled' && deployment.value.zookeeper?.steps) || []
}

test('a real ZooKeeper gives the same replies and events as the simulated one', async () => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= SEED_COUNT; seed++)
    for (const races of [false, true]) {
      const steps = await stepsOf(seed, races)
      for (const name of await replay(steps, real.port)) seen.add(name)
      for (const { kind } of steps) seen.add(kind)
    }
  // Holdfast sends these two only inside a transaction.
  const requests = Object.keys(OP).filter((name) => name !== 'check' && name !== 'create')
  expect([...seen]).toEqual(expect.arrayContaining([...requests, 'event', 'expired', 'removed']))
})

test('the replay notices a wrong reply, and a missing event', async () => {
  const steps = await stepsOf(1, false)
  const isEvent = (step: ServerStep) => step.kind === 'sent' && step.message.readInt32BE() === EVENT_XID
  const lastReply = steps.filter((step) => step.kind === 'sent' && !isEvent(step)).at(-1)
  const withWrongReply = steps.map((step) =>
    step === lastReply && step.kind === 'sent'
      ? { ...step, message: Buffer.concat([step.message, Buffer.of(0)]) }
      : step,
  )
  const withoutEvents = steps.filter((step) => !isEvent(step))
  await expect(replay(withWrongReply, real.port)).rejects.toThrow(AssertionError)
  await expect(replay(withoutEvents, real.port)).rejects.toThrow(AssertionError)
  await expect(replay(steps, real.port)).resolves.toContain('event')
})
