/** The timeouts and dead links of a valkey-glide client from `connect()`. It cannot run on the simulator. */
import { expect, test } from 'vitest'
import { channelOf } from '../../../faults/support/fixture.js'
import { eventually } from '../../../support/eventually.js'
import '../../../support/glide.js'
import { startProxy } from '../../../support/proxy.js'
import { startReplicas } from '../../../support/replicas.js'
import { startRedis } from '../../../support/server.js'
import { connectWith, GLIDE } from './connect-with.js'

test('valkey-glide replaces the dead links for commands, WAIT and messages', async () => {
  await using servers = await startReplicas({ replicas: 1 })
  using proxy = await startProxy({ port: servers.primary.port })
  // No timeout of a command can end the wait for a dead link within the test.
  const options = { commandTimeout: 600_000, replication: { acks: 1, timeout: 10_000 } }
  await using other = await connectWith('ioredis', servers.primary.url, options)
  await using holdfast = await connectWith(GLIDE, proxy.url, options)
  const awaited = await other.lock('awaited').acquire()
  const held = await holdfast.lock('held').acquire()
  const waiting = holdfast.lock('awaited').acquire()
  const subscriptions = () =>
    proxy.count(({ name, argv }) => name === 'SUBSCRIBE' && argv.includes(channelOf('awaited')))
  await eventually(() => subscriptions() === 1, 'the waiter subscribes')
  proxy.blackHole()
  await proxy.pass()
  expect(await held.release()).toBe('released')
  await eventually(() => subscriptions() > 1, 'the waiter subscribes again')
  await awaited.release()
  expect(await (await waiting).release()).toBe('released')
})

test('valkey-glide says that the server refuses the password of a second client', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  await server.send('ACL', 'SETUSER', 'app', 'on', '>old', '~*', '&*', '+@all')
  const lock = (await connectWith(GLIDE, `redis://app:old@127.0.0.1:${proxy.port}`)).lock('job')
  await server.send('ACL', 'SETUSER', 'app', 'resetpass', '>new')
  proxy.blackHole()
  await proxy.pass()
  await expect(lock.acquire({ waitTime: 7_000 })).rejects.toThrow(/WRONGPASS|AuthenticationFailed/)
})

test('valkey-glide waits for a reply for longer than 3 s if `commandTimeout` allows it', async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  await using holdfast = await connectWith(GLIDE, proxy.url, { commandTimeout: 20_000 })
  const lock = holdfast.lock('job')
  await lock.isLocked()
  const sent = proxy.count('EVALSHA')
  proxy.delayReplies(3_300)
  expect(await lock.isLocked()).toBe(false)
  expect(proxy.count('EVALSHA')).toBe(sent + 1)
})
