import { expect, test } from 'vitest'
import { CLIENTS } from '../../contract/clients.ts'
import { firstConnectionSuite } from '../../contract/first-connection.suite.ts'
import { firstUseSuite, unconnected } from '../../contract/first-use.suite.ts'
import { redisEnvironment } from '../../contract/redis-environment.ts'
import { startForSuite } from '../../contract/servers.ts'
import { TOPOLOGIES } from '../../contract/topologies.ts'
import { collectEvents } from '../../contract/events.ts'
import { eventually } from '../../support/eventually.ts'
import { freePort } from '../../support/ports.ts'
import type { RedisServer } from '../../support/server.ts'

const deployment = startForSuite(TOPOLOGIES.single)
const server = () => deployment().primaries[0] as RedisServer

firstUseSuite(() => server().url, {
  environment: () => Promise.resolve(redisEnvironment(CLIENTS['ioredis 6'], deployment())),
})
firstConnectionSuite(server, {
  url: () => server().url.replace('//', '//nobody:wrong-secret@'),
  reason: /WRONGPASS/,
})

test('a refusal is not remembered', async () => {
  const lock = unconnected(server().url.replace('//', '//late:secret@')).lock('late')
  await expect(lock.acquire()).rejects.toThrow('WRONGPASS')
  await server().send('ACL', 'SETUSER', 'late', 'on', '>secret', '~*', '&*', '+@all')
  expect(await lock.using(() => 'ran')).toBe('ran')
})

test.each(['redis+cluster://127.0.0.1:PORT', 'redis+sentinel://127.0.0.1:PORT/main'])(
  '%s is not said to have closed a connection that it never accepted',
  async (form) => {
    const lock = unconnected(form.replace('PORT', String(await freePort()))).lock('down')
    await expect(lock.acquire({ waitTime: 300 })).rejects.toThrow(
      /no server has answered so far|ECONNREFUSED/,
    )
  },
)

test('a subscription from before the connection delivers releases', async () => {
  const term = await unconnected(server().url).leader('observed').campaign()
  const changes = unconnected(server().url).leader('observed').observe({ pollInterval: 600_000 })
  expect((await changes.next()).value).toMatchObject({ token: term.token })
  await term.resign()
  expect(await changes.next()).toEqual({ done: false, value: undefined })
  await changes.return?.()
})

test('events name the same engine before and after connecting', async () => {
  const events = [
    collectEvents('holdfast:acquire:start', 'named'),
    collectEvents('holdfast:release', 'named'),
  ]
  await unconnected(server().url)
    .lock('named')
    .using(() => undefined)
  await eventually(() => events.flat().length === 2, 'both events have arrived')
  expect(events.flat()).toMatchObject([{ engine: 'redis' }, { engine: 'redis' }])
})
