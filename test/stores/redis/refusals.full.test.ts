import { describe, expect, onTestFinished, test } from 'vitest'
import { createHoldfast, type Holdfast } from '../../../src/index.ts'
import { expectToOutlast, PATIENT } from '../../contract/refusals.ts'
import { LastErrorTracker } from '../../../src/stores/redis/clients/shared/last-error.ts'
import { eventually } from '../../support/eventually.ts'
import '../../support/glide.ts'
import { RespConnection } from '../../support/resp-connection.ts'
import { startRedis } from '../../support/server.ts'
import { connectForTest } from './clients/connect-with.ts'
import { GLIDE, openClient } from './clients/open-client.ts'

/** Connects by address with ioredis, and passes a client of any other library. */
async function open(library: string, url: string): Promise<Holdfast> {
  if (library === 'ioredis') return connectForTest(url, PATIENT)
  const opened = await openClient(library, url)
  onTestFinished(() => opened.close())
  const holdfast = createHoldfast(opened.client, { identity: false, ...PATIENT })
  await holdfast.lock('served').isLocked()
  return holdfast
}

describe('a Redis server that has served an instance', () => {
  test.each([
    ['ioredis', 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    ['redis', 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    [GLIDE, 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    ['ioredis', 'maxclients', '1', '100', /max number of clients/],
    ['redis', 'maxclients', '1', '100', /max number of clients/],
  ])('causes an outage for %s while its %s is %s', async (...row) => {
    const [library, setting, refusing, accepting, reason] = row
    await using server = await startRedis({ access: { password: 'secret' } })
    await using admin = await RespConnection.open(server.port)
    await admin.send('AUTH', 'secret')
    await using holdfast = await open(library, server.url)
    await expectToOutlast(holdfast, 'refused', {
      begin: async () => {
        await admin.send('CONFIG', 'SET', setting, refusing)
        await admin.send('CLIENT', 'KILL', 'TYPE', 'normal')
      },
      end: () => admin.send('CONFIG', 'SET', setting, accepting),
      reason,
      isSilent: setting === 'maxclients',
    })
  })

  test.each(['ioredis', 'redis', GLIDE])(
    'is named as refusing %s, which lost a command with its connection',
    async (library) => {
      await using server = await startRedis({ access: { password: 'secret' } })
      await using admin = await RespConnection.open(server.port)
      await admin.send('AUTH', 'secret')
      await using holdfast = await open(library, server.url)
      await expectToOutlast(holdfast, 'interrupted', {
        begin: async () => {
          await admin.send('CLIENT', 'PAUSE', '600000', 'WRITE')
          const interrupted = holdfast
            .lock('in-flight')
            .acquire({ waitTime: 1_000 })
            .catch(() => undefined)
          const isInFlight = async () =>
            String(await admin.send('INFO', 'clients')).includes('blocked_clients:1')
          await eventually(isInFlight, 'the command has reached the server')
          await admin.send('CONFIG', 'SET', 'requirepass', 'rotated')
          await admin.send('CLIENT', 'KILL', 'TYPE', 'normal')
          await admin.send('CLIENT', 'UNPAUSE')
          await interrupted
        },
        end: () => admin.send('CONFIG', 'SET', 'requirepass', 'secret'),
        reason: /WRONGPASS|NOAUTH/,
      })
    },
  )
})

test('a closed connection does not hide the refusal before it, unless the client was ready in between', () => {
  const tracker = new LastErrorTracker()
  tracker.record(new Error('ERR max number of clients reached'))
  tracker.record(new Error('write EPIPE'))
  expect(tracker.error?.message).toMatch(/max number/)
  tracker.markReady()
  tracker.record(new Error('write EPIPE'))
  expect(tracker.error?.message).toMatch(/EPIPE/)
})
