import { once } from 'node:events'
import { inspect } from 'node:util'
import { Redis } from 'ioredis5'
import { createClient } from 'redis'
import { expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { connectionErrorOf, toAdapterError } from '../../../../src/stores/redis/clients/errors.ts'
import { startRedis } from '../../../support/server.ts'

const ignore = () => undefined
const printed = (value: unknown) => inspect(value, { depth: null })
const adapterErrorOf = (error: unknown) => toAdapterError({ error, sameConnection: true, cluster: false })

function ioredis(url: string) {
  const client = new Redis(url)
  onTestFinished(() => client.disconnect())
  return client.on('error', ignore)
}

function nodeRedis(url: string) {
  const client = createClient({ url }).on('error', ignore)
  onTestFinished(() => client.destroy())
  client.connect().catch(ignore)
  return client
}

test.for([
  ['HELLO', nodeRedis, ['--rename-command', 'HELLO', '']],
  ['auth', ioredis, ['--rename-command', 'AUTH', '']],
  ['WRONGPASS', ioredis, []],
] as const)(
  "a refused login (%s) has its password only in the client's own error",
  async ([reason, open, args]) => {
    await using server = await startRedis({ args })
    const client = open(server.url.replace('//', '//app:hunter2@'))
    await using holdfast = createHoldfast(client, { unavailableAfter: 100, commandTimeout: 100 })
    const clientErrors: unknown[] = await once(client, 'error')
    const error = await holdfast
      .lock('a')
      .tryAcquire()
      .catch((failure: unknown) => failure)
    expect(error).toHaveProperty('cause.message', expect.stringContaining(reason))
    expect(printed(error)).not.toContain('hunter2')
    expect(printed(clientErrors)).toContain('hunter2')
  },
)

test('redacts a refused login that the client has wrapped', () => {
  const refusal = new Error('ERR unknown command `HELLO`, with args beginning with: `3`, `hunter2`')
  const wrappers = [
    new Error('failed', { cause: refusal }),
    Object.assign(new Error('failed'), { lastNodeError: refusal }),
  ]
  for (const error of [...wrappers.map(adapterErrorOf), ...wrappers.map(connectionErrorOf)]) {
    expect(printed(error)).toContain('HELLO')
    expect(printed(error)).not.toContain('hunter2')
  }
})

test('any other cause keeps its identity, even if it is circular', () => {
  const error = new Error("ERR unknown command 'WAIT', with args beginning with: '1'")
  error.cause = error
  expect(adapterErrorOf(error).cause).toBe(error)
  expect(connectionErrorOf(error)).toBe(error)
})
