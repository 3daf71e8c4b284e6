import { describe, expect, test } from 'vitest'
import { expectToOutlast, PATIENT } from '../../contract/refusals.js'
import { LastErrorTracker } from '../../../src/stores/redis/clients/shared/last-error.js'
import '../../support/glide.js'
import { RespConnection } from '../../support/resp-connection.js'
import { startRedis } from '../../support/server.js'
import { connectWith, GLIDE } from './clients/connect-with.js'

describe('a Redis server that has served an instance', () => {
  test.each([
    ['ioredis', 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    ['redis', 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    [GLIDE, 'requirepass', 'rotated', 'secret', /WRONGPASS|NOAUTH/],
    ['redis', 'maxclients', '1', '100', /max number of clients/],
  ])('causes an outage for %s while its %s is %s', async (...row) => {
    const [library, setting, refusing, accepting, reason] = row
    await using server = await startRedis({ access: { password: 'secret' } })
    await using admin = await RespConnection.open(server.port)
    await admin.send('AUTH', 'secret')
    await using holdfast = await connectWith(library, server.url, PATIENT)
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
