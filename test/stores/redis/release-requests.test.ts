/** What release requests need from a Redis server, and what calls without them do not. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { connect } from '../../../src/index.ts'
import { documentedAclRules } from '../../support/acl-rules.ts'
import { eventually } from '../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../support/server.ts'

let server: RedisServer
beforeAll(async () => {
  server = await startRedis()
  const users = { plain: ['lock'], asking: ['lock', 'countDownLatch'] } as const
  for (const [user, objects] of Object.entries(users))
    await server.send('ACL', 'SETUSER', user, 'on', '>secret', ...documentedAclRules(objects, 'app:*'))
})
afterAll(() => server.stop())

function connectAs(user: string, keyPrefix = 'app:') {
  return connect(`redis://${user}:secret@127.0.0.1:${server.port}`, { keyPrefix, identity: false })
}

test('a call without the options sends two scripts, opens no connection and needs no further ACL rule', async () => {
  await using holdfast = await connectAs('plain')
  const lock = holdfast.lock('unused')
  const useLock = () => lock.using({ preemptible: false }, (lease) => lease.releaseRequested.aborted)
  // The first call loads the scripts.
  await useLock()
  await server.send('CONFIG', 'RESETSTAT')
  await useLock()
  expect(await server.send('INFO', 'commandstats')).toMatch(/cmdstat_evalsha:calls=2,/)
  expect(String(await server.send('CLIENT', 'LIST')).match(/user=plain/g)).toHaveLength(1)
  expect(await server.send('KEYS', '*unused*')).toEqual([])

  await expect(lock.acquire({ requestRelease: true })).rejects.toThrow(/NOPERM/)
  expect(await lock.isLocked()).toBe(false)
})

test("a request needs only a latch's ACL rule, and stays within its key prefix", async () => {
  await using holdfast = await connectAs('asking')
  await using neighbour = await connectAs('asking', 'app:other:')
  await using asker = await connectAs('asking')
  await using lease = await holdfast.lock('chat').acquire({ preemptible: true })
  await neighbour.lock('chat').requestRelease()
  expect(await server.send('KEYS', 'holdfast_request:release:*')).toEqual([
    'holdfast_request:release:app:other:chat',
  ])
  await asker.lock('chat').requestRelease()
  await eventually(() => lease.releaseRequested.aborted, 'the request has arrived')
  await eventually(async () => String(await server.send('PUBSUB', 'CHANNELS')) === '', 'it has unsubscribed')
  expect(JSON.stringify(await server.send('ACL', 'LOG'))).not.toContain('asking')
})
