/** Connections of Holdfast's own count at the server: they are there while somebody needs them, and a little longer. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { startReplicas, type Replicas } from '../../../support/replicas.js'
import { IOREDIS_6, NODE_REDIS_6, open, VALKEY_GLIDE_2, type Variant } from './variants.js'

describe.each([IOREDIS_6, NODE_REDIS_6, VALKEY_GLIDE_2])('over $name', (variant: Variant) => {
  let servers: Replicas
  beforeAll(async () => {
    servers = await startReplicas()
  })
  afterAll(() => servers[Symbol.asyncDispose]())

  /** Without the replica's, and the one that asks. */
  async function connections(): Promise<number> {
    const list = String(await servers.primary.send('CLIENT', 'LIST', 'TYPE', 'normal'))
    const listening = String(await servers.primary.send('CLIENT', 'LIST', 'TYPE', 'pubsub'))
    return `${list}\n${listening}`.split('\n').filter((line) => line.startsWith('id=')).length
  }

  it('closes them when nobody has waited for a while, and opens them again', async () => {
    const client = await open(variant, servers.primary.port)
    const [one, other] = [new Holdfast(client.raw as object), new Holdfast(client.raw as object)]
    // Each keeps the one on which replicas confirm its grants.
    for (const holdfast of [one, other]) await holdfast.lock(variant.name).using(() => undefined)
    const before = await connections()
    for (let times = 0; times < 2; times++) {
      const lease = await one.lock(variant.name).acquire()
      // It would look by itself only after this test.
      const next = other.lock(variant.name).acquire({ pollInterval: 600_000 })
      await eventually(async () => (await connections()) > before, 'somebody listens')
      await lease.release()
      expect(await (await next).release()).toBe('released')
      await eventually(async () => (await connections()) === before, 'all are closed')
    }
    await Promise.all([one.close(), other.close()])
    client.destroy()
  })
})
