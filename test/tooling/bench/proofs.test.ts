/** A contender of the benchmarks whose label is false fails its proof. */
import { Redis } from 'ioredis'
import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Contender } from '../../../bench/contenders/index.mjs'
import { Worker } from '../../../bench/support/processes.js'
import { proveHolders, proveIdentity, proveRetryDelay, proveTtl } from '../../../bench/support/proofs.mjs'
import { Holdfast } from '../../../src/index.js'
import { startRedis, type RedisServer } from '../../support/server.js'

/** Needs neither the build nor a peer. Its key lasts 30 s, whatever the label says. */
const BARE: Contender = {
  name: 'SET NX',
  kind: 'floor',
  file: 'set-nx',
  client: 'ioredis',
  setting: 'default',
}

let server: RedisServer
let redis: Redis
let holdfast: Holdfast
let worker: Worker

beforeAll(async () => {
  worker = new Worker()
  server = await startRedis()
  redis = new Redis(server.url)
  holdfast = new Holdfast(redis)
})

afterAll(async () => {
  await worker[Symbol.asyncDispose]()
  await holdfast.close({ drain: 0 })
  redis.disconnect()
  await server.stop()
})

const send = (name = '', ...args: string[]) => redis.call(name, ...args)
const open = (label: Partial<Contender>) =>
  worker.call('contend', 'open', { contender: { ...BARE, ...label }, url: server.url })

test('opens a contender whose label is true', async () => {
  await expect(open({ leaseMs: 30_000 })).resolves.toBeUndefined()
  await expect(open({ pipelining: true })).resolves.toBeUndefined()
})

test.each([
  [{ leaseMs: 10_000 }, 'should have a TTL of 10000 ms'],
  [{ leaseMs: 100_000 }, 'should have a TTL of 100000 ms'],
  [{ client: 'node-redis', pipelining: true }, 'should use pipelines'],
  [{ setting: 'best' }, 'should have the setting best'],
] as const)('refuses to open a contender with the false label %j', async (label, problem) => {
  await expect(open(label)).rejects.toThrow(problem)
})

test('a lock whose leaseTime is undefined fails the proof of its TTL', async () => {
  await holdfast.lock('leased').acquire({ leaseTime: 20_000 })
  await proveTtl(send, 'leased', 20_000)
  await holdfast.lock('renewed').acquire({ leaseTime: undefined })
  await expect(proveTtl(send, 'renewed', 20_000)).rejects.toThrow('proof failed')
})

test('a poller fails the proof of any retry delay but its own', async () => {
  const acquire = async () => {
    while ((await redis.set('polled', '1', 'NX')) === null) await new Promise((done) => setTimeout(done, 5))
    return () => redis.del('polled')
  }
  await proveRetryDelay(acquire, { retryMs: 5 })
  await expect(proveRetryDelay(acquire, { retryMs: 1 })).rejects.toThrow('should retry every 1 ms')
  await expect(proveRetryDelay(acquire, { retryMs: 10 })).rejects.toThrow('should retry every 10 ms')
})

test('a semaphore fails the proof of any number of permits but its own', async () => {
  const tryAcquire = () => holdfast.permitSemaphore('pool', { permits: 2 }).tryAcquire()
  await proveHolders(tryAcquire, { attempts: 3, holders: 2 })
  await expect(proveHolders(tryAcquire, { attempts: 2, holders: 1 })).rejects.toThrow('but 2 did')
  await expect(proveHolders(tryAcquire, { attempts: 4, holders: 3 })).rejects.toThrow('but 2 did')
})

test('a process that publishes its identity fails the proof of identity: false', async () => {
  await holdfast.lock('named').acquire()
  await proveIdentity(send, 'named', true)
  await expect(proveIdentity(send, 'named', false)).rejects.toThrow('should not exist')

  const silent = new Holdfast(redis, { identity: false })
  await silent.lock('silent').acquire()
  await proveIdentity(send, 'silent', false)
  await silent.close({ drain: 0 })
})
