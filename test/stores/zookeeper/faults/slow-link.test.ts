/** An operation takes several round trips on ZooKeeper. Together, they may last longer than `commandTimeout`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import { connect } from '../../../../src/index.ts'
import { ClientSession } from '../../../../src/stores/zookeeper/clients/client-session.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { CALLS, type Call } from '../../../support/calls.ts'
import { startProxy } from '../../../support/proxy.ts'
import { openFixture } from './fixture.ts'

const fixture = startForSuite(openFixture)
const ROUND_TRIP_MS = 1_200
const COMMAND_TIMEOUT_MS = 3_500
const UNSUPPORTED = /^(mutex|spinLock|redLock|semaphore)\b|detach|adopt|raiseToken/

/** Prepares a call on a fast link. The result makes it on a slow one, and resolves to its error and abandoned operations. */
async function prepareCall({ title, prepare }: Call): Promise<() => Promise<readonly string[]>> {
  const proxy = await startProxy({ port: fixture().server.port, opaque: true })
  const url = `zookeeper://127.0.0.1:${proxy.port}/${crypto.randomUUID()}`
  const holdfast = await connect(url, { commandTimeout: COMMAND_TIMEOUT_MS })
  onTestFinished(async () => {
    await proxy.pass()
    await holdfast.close({ drain: 0 })
    proxy.close()
  })
  const call = await prepare(holdfast, 'x')
  return async () => {
    using execute = vi.spyOn(engineOf(holdfast), 'execute')
    proxy.delayReplies(ROUND_TRIP_MS)
    const errors = await call({ waitTime: 60_000 }).then(
      () => [],
      (error: unknown) => [String(error)],
    )
    const abandoned = execute.mock.calls.flatMap(([{ op }, delivery]) => (delivery.abandoned ? op : []))
    return [...errors, ...abandoned].map((problem) => `${title}: ${problem}`)
  }
}

const LISTENING: Call = {
  title: 'a preemptible acquire()',
  effect: 'grants',
  prepare: (holdfast, name) => Promise.resolve(() => holdfast.lock(name).acquire({ preemptible: true })),
}

test('no call gives up an operation whose requests are being answered', { timeout: 180_000 }, async () => {
  const calls = [...CALLS, LISTENING].filter(({ title }) => !UNSUPPORTED.test(title))
  // Opening all sessions at once could block this process for longer than a timeout.
  const prepared = []
  for (const call of calls) prepared.push(await prepareCall(call))
  const problems = await Promise.all(prepared.map((run) => run()))
  expect(problems.flat()).toEqual([])
})

test('a reply that takes longer than `commandTimeout` gives no operation more time', async () => {
  // A presence record would be written during the delay, and so be answered in time.
  const { holdfast, cable } = await fixture().proxied({ commandTimeout: COMMAND_TIMEOUT_MS, identity: false })
  const { owner } = await holdfast.lock('backlog').acquire({ leaseTime: 600_000 })
  const reply = cable.holdReply(/backlog\/_c_/)
  const delivery = newDelivery()
  const renewal = { op: 'lock.renew', holds: [{ name: 'backlog', owner }], ttlMs: 10_000 } as const
  const result = Promise.allSettled([engineOf(holdfast).execute(renewal, delivery)])
  await reply.reached
  await sleep(COMMAND_TIMEOUT_MS + 100)
  reply.release()
  await result
  expect(delivery.advancedAtMs?.()).toBe(-Infinity)
})

test('a renewal needs two transactions, however many of its locks are gone', async () => {
  const holdfast = await fixture().holdfast()
  const names = Array.from({ length: 10 }, (_, index) => `batch-${index}`)
  const leases = await Promise.all(names.map((name) => holdfast.lock(name).acquire({ leaseTime: 600_000 })))
  const operator = await fixture().holdfast()
  for (const name of names.slice(0, -1)) await operator.lock(name).forceRelease()
  const holds = leases.map(({ lock, owner }) => ({ name: lock, owner }))
  using multi = vi.spyOn(ClientSession.prototype, 'multi')
  const { results } = await engineOf(holdfast).execute(
    { op: 'lock.renew', holds, ttlMs: 1_000 },
    newDelivery(),
  )
  expect(results).toEqual([...names.slice(1).map(() => 'gone'), 'renewed'])
  expect(multi).toHaveBeenCalledTimes(2)
})
