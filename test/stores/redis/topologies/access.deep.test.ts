import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { slotOf } from '../../../../src/stores/redis/clients/slot.ts'
import { makeCertificates, type Access } from '../../../support/access.ts'
import { startCluster } from '../../../support/cluster.ts'
import { RespConnection } from '../../../support/resp-connection.ts'
import { startSentinelGroup } from '../../../support/sentinel.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { IS_MATRIX_RUN } from '../../../support/matrix.ts'

const TIMEOUT_MS = 120_000
let access: Access & { readonly password: string }
beforeAll(async () => {
  const users = { reader: ['on', '>secret', '~read:*', '&*', '+@read'] }
  access = { tls: await makeCertificates(), password: 'open sesame', users }
})

describe('a test server with TLS, a password and users', () => {
  let server: RedisServer
  beforeAll(async () => {
    server = await startRedis({ access })
  })
  afterAll(() => server.stop())

  it('accepts clients with TLS and the password, also after a restart', async () => {
    expect(server.url).toMatch(/^rediss:/)
    expect(await server.send('ACL', 'WHOAMI')).toBe('default')
    await server.restart()
    expect(await server.send('PING')).toBe('PONG')
  })

  it('refuses clients without the password, without TLS, or with another CA', async () => {
    await using connection = await RespConnection.open(server.port, { tls: access.tls })
    await expect(connection.send('PING')).rejects.toThrow(/^NOAUTH/)
    await using plain = await RespConnection.open(server.port)
    await expect(plain.send('PING')).rejects.toThrow('the connection was closed')
    const tls = await makeCertificates()
    await expect(RespConnection.open(server.port, { ...access, tls })).rejects.toThrow(/certificate/)
  })

  it('enforces the ACL rules of a user', async () => {
    await using connection = await RespConnection.open(server.port, { tls: access.tls })
    await connection.send('AUTH', 'reader', 'secret')
    expect(await connection.send('GET', 'read:a')).toBeNull()
    await expect(connection.send('GET', 'a')).rejects.toThrow(/^NOPERM/)
    await expect(connection.send('SET', 'read:a', 1)).rejects.toThrow(/^NOPERM/)
  })
})

// connect.deep.test.ts starts both topologies with TLS and a password.
if (IS_MATRIX_RUN)
  describe('test topologies with TLS and a password', () => {
    it(
      'support a Sentinel failover',
      async () => {
        await using servers = await startSentinelGroup({ access })
        const after = await servers.failover()
        expect(await after.send('SET', 'a', 1)).toBe('OK')
      },
      TIMEOUT_MS,
    )

    it(
      'support a cluster slot migration and failover',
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
      TIMEOUT_MS,
    )
  })
