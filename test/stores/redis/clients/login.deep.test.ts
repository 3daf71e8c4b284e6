import { expect, test } from 'vitest'
import { startRedis } from '../../../support/server.ts'
import { connectForTest } from './connect-with.ts'

test('connect() works on a server that lacks HELLO', async () => {
  await using server = await startRedis({ args: ['--rename-command', 'HELLO', ''] })
  await using holdfast = await connectForTest(server.url, { unavailableAfter: 60_000 })
  expect(await holdfast.lock('job').using(() => 'ran')).toBe('ran')
})
