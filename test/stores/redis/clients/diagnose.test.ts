import dns from 'node:dns'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { expect, test, vi } from 'vitest'
import { parseAddressOf } from '../../../../src/stores/address/address.ts'
import { diagnoseConnection } from '../../../../src/stores/redis/clients/diagnose.ts'
import { makeCertificates } from '../../../support/access.ts'
import { startRedis } from '../../../support/server.ts'

test("`diagnoseConnection` does not contact the URL's host when a `path` parameter names a Unix socket instead", async () => {
  let connections = 0
  const server = createServer((socket) => {
    connections++
    socket.destroy()
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `redis://:secret@127.0.0.1:${String((server.address() as AddressInfo).port)}`
  try {
    expect(
      await diagnoseConnection(parseAddressOf(`${url}?path=/nonexistent/redis.sock`, 'redis')),
    ).toBeUndefined()
    expect(connections).toBe(0)
    expect(await diagnoseConnection(parseAddressOf(url, 'redis'))).toContain('127.0.0.1')
    expect(connections).toBeGreaterThan(0)
  } finally {
    server.close()
  }
})

test('a probe resolves the host to the IP version of the address', async () => {
  await using server = await startRedis()
  using lookup = vi.spyOn(dns, 'lookup')
  await diagnoseConnection(parseAddressOf(`redis://localhost:${server.port}?family=4`, 'redis'))
  expect(lookup.mock.calls[0]?.[1]).toMatchObject({ family: 4 })
})

test('a probe does not blame a certificate whose CA only the client library may have', async () => {
  const tls = await makeCertificates()
  await using server = await startRedis({ access: { tls } })
  const diagnose = (query: string) =>
    diagnoseConnection(parseAddressOf(`rediss://127.0.0.1:${server.port}${query}`, 'redis'))
  expect(await diagnose('')).toMatch(/certificate/)
  expect(await diagnose('?tls=RedisCloudFixed')).toBeUndefined()
})
