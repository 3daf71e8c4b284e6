import { Redis } from 'ioredis'
import { expect, test } from 'vitest'
import { Holdfast } from '../../src/index.js'
import { freePort } from '../support/ports.js'
import { startRedis } from '../support/server.js'
import { standbySuite } from './standby.suite.js'
import { TrackedPromise } from './concurrency.js'

standbySuite(() => startRedis())

test('with a user-supplied client, leader.run() waits out an outage only if the server was reachable earlier', async ({
  onTestFinished,
}) => {
  const port = await freePort()
  const client = new Redis({ host: '127.0.0.1', port }).on('error', () => undefined)
  onTestFinished(() => client.disconnect())
  const holdfast = new Holdfast(client, { unavailableAfter: 100, commandTimeout: 300 })
  const leader = holdfast.leader('standby')
  await expect(leader.run(() => 0)).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })

  const server = await startRedis({ port })
  await leader.run({ waitTime: 15_000 }, () => 0).finally(() => server.stop())
  const standby = new TrackedPromise(leader.run(() => 0))
  await expect(leader.campaign()).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
  await holdfast.close({ drain: 0 })
  await expect(standby.promise).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
})
