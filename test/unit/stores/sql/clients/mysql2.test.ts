import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import callbacks from 'mysql2'
import promises from 'mysql2/promise'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createHoldfast } from '../../../../../src/index.ts'
import { mysql2Driver } from '../../../../../src/stores/sql/clients/mysql2.ts'

it('refuses a PoolCluster and its namespaces, in both forms', () => {
  for (const cluster of [callbacks.createPoolCluster(), promises.createPoolCluster()])
    for (const client of [cluster, cluster.of('*')])
      expect(() => createHoldfast(client as never)).toThrow(/PoolCluster spans several servers/)
})

it("does not let mysql2's login timer keep the process alive", async () => {
  const silent = createServer((socket) => socket.on('error', () => undefined)).listen(0, '127.0.0.1')
  onTestFinished(() => void silent.close())
  await once(silent, 'listening')
  const { port } = silent.address() as AddressInfo
  const createConnection = vi.fn<typeof callbacks.createConnection>(callbacks.createConnection)
  const settings = { host: '127.0.0.1', port, connectTimeout: 3_600_000 }
  const driver = mysql2Driver(() => Promise.resolve({ createConnection } as never), settings)
  const attempt = new AbortController()
  const connecting = driver.connect(3_600_000, attempt.signal)
  await once(silent, 'connection')
  const timer = Reflect.get(createConnection.mock.results[0]?.value, 'connectTimeout') as NodeJS.Timeout
  attempt.abort()
  await expect(connecting).rejects.toThrow('no longer needed')
  expect(timer.hasRef()).toBe(false)
})
