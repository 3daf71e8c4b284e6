/** Since Redis 7.2, WAIT covers only the writes of its own connection, so a script that replicas confirm must write again. */
import { expect, onTestFinished, test, vi } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.ts'
import type { Operation } from '../../../../src/engine/operations.ts'
import { connect, type Holdfast } from '../../../../src/index.ts'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.ts'
import { RedisEngine } from '../../../../src/stores/redis/engine.ts'
import { needOf, NEEDS, type Need } from '../../../../src/stores/redis/needs.ts'
import { systemClock } from '../../../../src/util/clock.ts'
import { ensureServer } from '../../../../tools/servers/redis-versions.mjs'
import { CLIENTS } from '../../../contract/clients.ts'
import { CALLS } from '../../../support/calls.ts'
import { eventually } from '../../../support/eventually.ts'
import { startReplicas } from '../../../support/replicas.ts'

const UNCONFIRMED: readonly Need[] = ['check', 'release', 'nothing']
const LEASED = { leaseTime: 600_000 }

/** The confirmed writes that no row of `CALLS` makes. */
async function makeOtherWrites(holdfast: Holdfast, sent: ReadonlySet<string>): Promise<void> {
  const { read, write } = holdfast.readWriteLock('nested')
  for (const lock of [holdfast.lock('nested lock'), read, write])
    await lock.using((within) => lock.using({ within, ...LEASED }, () => undefined))
  for (const [op, lock] of [
    ['lock.pass', holdfast.lock('passed')],
    ['fenced.pass', holdfast.fencedLock('passed token')],
  ] as const)
    await eventually(async () => {
      await Promise.all([1, 2, 3].map(() => lock.acquire(LEASED).then((lease) => lease.release())))
      return sent.has(op)
    }, 'a hand-off')
  const latch = holdfast.countDownLatch('closed')
  expect([await latch.trySetCount(1), await latch.trySetCount(1)]).toEqual([true, false])
  expect(await holdfast.semaphore('empty').drain()).toBe(0)
}

test('no copy of a confirmed write succeeds while the replica is silent', { timeout: 600_000 }, async () => {
  await ensureServer('redis-8.0')
  await using servers = await startReplicas({ server: 'redis-8.0', replicas: 1 })
  const client = await CLIENTS['ioredis 6'].open({ kind: 'server', port: servers.primary.port })
  const replication = { acks: 1, timeoutMs: 10, renewals: true }
  // An engine closes its connection after a shortfall, so each copy gets a new one.
  const copier = new RedisEngine(createAdapter(client.raw), {
    clock: systemClock,
    subscriber: undefined,
    commandTimeoutMs: 30_000,
    replication,
  })
  const sent = new Set<string>()
  const sendCopy = async (operation: Operation): Promise<void> => {
    for (const replica of servers.replicas) replica.pause()
    const result = await copier.execute(operation, newDelivery()).then(JSON.stringify, String)
    for (const replica of servers.replicas) replica.resume()
    expect.soft(result, JSON.stringify(operation)).toMatch(/0 of 1 replicas confirmed/)
    sent.add(operation.op)
  }
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its engine
  const { execute } = RedisEngine.prototype
  let copies = Promise.resolve()
  const spy = vi.spyOn(RedisEngine.prototype, 'execute')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: RedisEngine, operation, delivery) {
    const reply = await execute.call(this, operation, delivery)
    const isRefused = 'outcome' in reply && ['busy', 'reserved', 'taken'].includes(reply.outcome)
    if (this !== copier && !isRefused && !UNCONFIRMED.includes(needOf(operation, true)))
      await (copies = copies.then(() => sendCopy(operation)))
    return reply
  })

  const options = { commandTimeout: 60_000, lockWatchdogTimeout: 600_000, replication: { timeout: 30_000 } }
  const holdfast = await connect(servers.primary.url, options)
  for (const { title, prepare } of CALLS) await (await prepare(holdfast, title))()
  await makeOtherWrites(holdfast, sent)
  await Promise.all([holdfast.close({ drain: 0 }), copier.close()])
  client.destroy()

  const confirmed = Object.entries(NEEDS).filter(
    ([, row]) => typeof row !== 'string' || !UNCONFIRMED.includes(row),
  )
  expect([...sent].sort()).toEqual(confirmed.map(([op]) => op).sort())
})
