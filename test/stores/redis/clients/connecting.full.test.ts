/** Some releases do not tell when a cluster client is connected: locks are had all the same as soon as it is. */
import { createCluster } from 'redis'
import { createCluster as createCluster5 } from 'redis5'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { startCluster, type TestCluster } from '../../../support/cluster.js'

const LONG = 60_000
/** Whoever is not told would wait for so long. */
const FOR_EVER = 3_600_000

let cluster: TestCluster
beforeAll(async () => {
  cluster = await startCluster({ replicas: 0, noFailover: true })
}, LONG)
afterAll(() => cluster[Symbol.asyncDispose]())

test.each([
  ['node-redis 5', createCluster5 as unknown as typeof createCluster],
  ['node-redis 6', createCluster],
])('the first lock over a cluster client of %s that still connects', async (_name, create) => {
  const client = create({ rootNodes: [{ socket: { host: '127.0.0.1', port: cluster.port } }] })
  client.on('error', () => undefined)
  const connecting = client.connect()
  const holdfast = new Holdfast(client, { commandTimeout: FOR_EVER })
  expect(await holdfast.lock('first').using(() => 'had')).toBe('had')
  await connecting
  await holdfast.close()
  client.destroy()
})
