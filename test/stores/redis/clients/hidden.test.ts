/** A later release of a client may hide what we use beside its public methods: the answers stay right. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAdapter } from '../../../../src/stores/redis/clients/detect.js'
import { passThroughRun } from '../../../../src/stores/redis/clients/adapter.js'
import { Holdfast } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { withoutMembers, CLIENT_INTERNALS } from '../../../support/client-internals.js'
import { startProxy } from '../../../support/proxy.js'
import { startRedis, type RedisServer } from '../../../support/server.js'
import { INCR, delivery, run } from './calls.js'
import { IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6, VALKEY_GLIDE_2 } from './variants.js'
import { open, type Variant } from './variants.js'

const COUNTING = [IOREDIS_5, IOREDIS_6, NODE_REDIS_5, NODE_REDIS_6]

describe.each(COUNTING)('$name that hides its private parts', (variant: Variant) => {
  let server: RedisServer
  beforeAll(async () => {
    server = await startRedis()
  })
  afterAll(() => server.stop())

  it('knows of each call whether it was sent once', async () => {
    const proxy = await startProxy({ port: server.port })
    const client = await open(variant, proxy.port)
    const port = createAdapter(withoutMembers(client.raw as object, CLIENT_INTERNALS[variant.library]))
    const call = { script: INCR, keys: [variant.name], args: [] }
    await run(port, INCR, [variant.name])
    const calm = delivery()
    await port.run(call, passThroughRun(calm))
    expect(calm).toMatchObject({ atMostOnce: true, sends: 1 })
    proxy.dropReply('EVALSHA')
    const doubtful = delivery()
    await port.run(call, passThroughRun(doubtful)).catch(() => undefined)
    expect(doubtful.atMostOnce).toBe(false)
    await eventually(() => port.readiness === 'ready', 'the link is up again')
    const again = delivery()
    await port.run(call, passThroughRun(again))
    expect(again.atMostOnce).toBe(true)
    await port.close()
    client.destroy()
    proxy.close()
  })

  it('does not say "released" of a lock that somebody else has', async () => {
    const client = await open(variant, server.port)
    const holdfast = new Holdfast(withoutMembers(client.raw as object, CLIENT_INTERNALS[variant.library]))
    const lock = holdfast.lock(`stolen:${variant.name}`)
    const lease = await lock.acquire()
    await server.send('DEL', lock.name)
    await server.send('HSET', lock.name, 'somebody:1', '1')
    expect(await lease.release()).toBe('stolen')
    expect(await server.send('HGETALL', lock.name)).toEqual(['somebody:1', '1'])
    await holdfast.close()
    client.destroy()
  })
})

it('a client of valkey-glide that hides them has locks, and says so when it is closed', async () => {
  await using server = await startRedis()
  const client = await open(VALKEY_GLIDE_2, server.port)
  const view = withoutMembers(client.raw as object, CLIENT_INTERNALS['valkey-glide'])
  const holdfast = new Holdfast(view, { replication: { acks: 0 } })
  const lease = await holdfast.lock('glide').acquire()
  expect(await holdfast.lock('glide').tryAcquire()).toBeNull()
  expect(await lease.release()).toBe('released')
  client.destroy()
  await expect(holdfast.lock('glide').acquire()).rejects.toMatchObject({
    code: 'HOLDFAST_UNAVAILABLE',
    message: expect.stringContaining('closed') as string,
  })
  await holdfast.close()
})
