import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { expect, test } from 'vitest'
import { parseAddressOf } from '../../../../src/stores/address/address.js'
import { diagnoseConnection } from '../../../../src/stores/redis/clients/diagnose.js'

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
