/** A cluster's databases: Valkey 9 may have several, and others say themselves that they have one. */
import { expect, test } from 'vitest'
import { connectTo } from '../../../../src/stores/redis/clients/connect.js'
import { Holdfast } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import '../../../support/glide.js'
import { findCompareAndDelete } from '../../../support/native-commands.js'
import { freePort } from '../../../support/ports.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

/** A cluster of one node. */
async function startOne(args: readonly string[]): Promise<RedisServer> {
  const own = ['--cluster-enabled', 'yes', '--cluster-announce-ip', '127.0.0.1']
  const server = await startRedis({ args: [...own, '--cluster-port', String(await freePort()), ...args] })
  await server.send('CLUSTER', 'ADDSLOTSRANGE', 0, 16_383)
  const isWhole = async (): Promise<boolean> =>
    String(await server.send('CLUSTER', 'INFO')).includes('cluster_state:ok')
  await eventually(isWhole, 'a cluster in good order')
  return server
}

async function hasSeveral(): Promise<boolean> {
  await using server = await startRedis()
  return (await findCompareAndDelete((...words) => server.send(...words))) === 'delifeq'
}

test.each(['redis', '@valkey/valkey-glide'])(
  '%s takes its locks in the one that is asked for',
  async (library) => {
    const several = await hasSeveral()
    await using server = await startOne(several ? ['--cluster-databases', '3'] : [])
    const find = async (name: string): Promise<unknown> =>
      name === library ? ((await import(library)) as unknown) : undefined
    const connecting = connectTo(`redis+cluster://127.0.0.1:${String(server.port)}/2`, 600_000, find)
    if (!several) {
      await expect(connecting).rejects.toThrow(/SELECT is not allowed|refused to switch database/)
      return
    }
    const own = await connecting
    const [one, other] = [new Holdfast(own.client), new Holdfast(own.client)]
    const lease = await one.lock('a').acquire()
    expect(await server.send('INFO', 'keyspace')).toMatch(/^db2:keys=/m)
    // The connection for messages and for questions is in that database, too.
    const next = other.lock('a').acquire({ pollInterval: 600_000 })
    await eventually(() => other.stats().waiting > 0, 'somebody waits')
    await lease.release()
    expect(await (await next).release()).toBe('released')
    await Promise.all([one.close(), other.close()])
    await own.close()
  },
)

test('ioredis says that it knows one only', async () => {
  const find = async (name: string): Promise<unknown> =>
    name === 'ioredis' ? await import('ioredis') : undefined
  await expect(connectTo('redis+cluster://127.0.0.1:1/2', 600_000, find)).rejects.toThrow(
    /ioredis supports only database 0 in a cluster: install redis or @valkey\/valkey-glide/,
  )
})
