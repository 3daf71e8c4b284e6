import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.js'
import { makeCertificates, type Access } from '../../../support/access.js'
import { startCluster } from '../../../support/cluster.js'
import { RespConnection } from '../../../support/resp-connection.js'
import { startSentinelGroup } from '../../../support/sentinel.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const LONG = 120_000
let access: Access & { readonly password: string }
beforeAll(async () => {
  const users = { reader: ['on', '>secret', '~read:*', '&*', '+@read'] }
  access = { tls: await makeCertificates(), password: 'open sesame', users }
})

describe('a server with TLS, a password and users', () => {
  let server: RedisServer
  beforeAll(async () => {
    server = await startRedis({ access })
  })
  afterAll(() => server.stop())

  it('lets those in who know both', async () => {
    expect(server.url).toMatch(/^rediss:/)
    expect(await server.send('ACL', 'WHOAMI')).toBe('default')
    await server.restart()
    expect(await server.send('PING')).toBe('PONG')
  })

  it('refuses those without a password, without TLS, and those who trust somebody else', async () => {
    await using link = await RespConnection.open(server.port, { tls: access.tls })
    await expect(link.send('PING')).rejects.toThrow(/^NOAUTH/)
    await using plain = await RespConnection.open(server.port)
    await expect(plain.send('PING')).rejects.toThrow('the link was closed')
    const tls = await makeCertificates()
    await expect(RespConnection.open(server.port, { ...access, tls })).rejects.toThrow(/certificate/)
  })

  it('lets a user do what its rules say', async () => {
    await using link = await RespConnection.open(server.port, { tls: access.tls })
    await link.send('AUTH', 'reader', 'secret')
    expect(await link.send('GET', 'read:a')).toBeNull()
    await expect(link.send('GET', 'a')).rejects.toThrow(/^NOPERM/)
    await expect(link.send('SET', 'read:a', 1)).rejects.toThrow(/^NOPERM/)
  })
})

describe('with TLS and a password', () => {
  it(
    'Sentinels watch over servers',
    async () => {
      await using servers = await startSentinelGroup({ access })
      const after = await servers.failover()
      expect(await after.send('SET', 'a', 1)).toBe('OK')
    },
    LONG,
  )

  it(
    'a cluster moves slots, and replicas take over',
    async () => {
      await using cluster = await startCluster({ access })
      const slot = slotOf('a')
      await (await cluster.primaryOf(slot)).send('SET', 'a', 1)
      const migration = await cluster.migrate(slot)
      await migration.end()
      await cluster.waitForReplica(slot)
      const after = await cluster.failover(slot)
      expect(await after.send('GET', 'a')).toBe('1')
    },
    LONG,
  )
})
