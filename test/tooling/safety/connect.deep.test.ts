import { expect, onTestFinished, test } from 'vitest'
import { connect } from '../../../safety/worker/connect.ts'
import { CLIENTS } from '../../../safety/worker/protocol.ts'
import { startProxy } from '../../support/proxy.ts'
import { startRedis } from '../../support/server.ts'

const ATTEMPTS = 20

test('no Redis client of a worker reconnects much more slowly than the others', async () => {
  await using server = await startRedis()
  const proxies = await Promise.all(
    CLIENTS.map(async (client) => {
      const proxy = await startProxy({ port: server.port })
      const connection = await connect(client, { kind: 'server', port: proxy.port })
      onTestFinished(() => {
        connection.close()
        proxy.close()
      })
      return proxy
    }),
  )
  const countAttempts = () => proxies.map(({ accepted }) => accepted)

  await server.kill()

  await expect.poll(() => Math.max(...countAttempts()), { timeout: 20_000 }).toBeGreaterThan(ATTEMPTS)
  expect(Math.min(...countAttempts())).toBeGreaterThan(ATTEMPTS / 2)
})
