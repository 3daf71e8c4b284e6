import { expect, test } from 'vitest'
import { newDelivery } from '../../../../../src/engine/engine.ts'
import type { ClientAdapter } from '../../../../../src/stores/redis/clients/adapter.ts'
import { RedisEngine } from '../../../../../src/stores/redis/engine.ts'
import { ManualClock } from '../../../../../src/util/clock.ts'

test('with acks: 2, a renewal needs both replicas even while the client is on a demoted primary', async () => {
  const adapter: Partial<ClientAdapter> = {
    cluster: false,
    readiness: 'ready',
    primaryOf: () => '',
    onReadonly: () => undefined,
    onReconnect: () => () => undefined,
    query: () => Promise.resolve('redis_mode:standalone\r\nrole:slave\r\n'),
    runAndWait: () => Promise.resolve({ reply: [1], acks: 1 }),
  }
  const replication = { acks: 2, timeoutMs: 100, renewals: true }
  const options = { clock: new ManualClock(), subscriber: undefined, replication }
  const engine = new RedisEngine(adapter as ClientAdapter, options)
  const renewal = { op: 'lock.renew', holds: [{ name: 'a', owner: 'o:1' }], ttlMs: 9_000 } as const
  await expect(engine.execute(renewal, newDelivery())).rejects.toThrow('1 of 2 replicas')
})
