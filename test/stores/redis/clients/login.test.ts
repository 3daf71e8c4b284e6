/** `connect()` blames the password only if it is wrong, and says why it may be. */
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { connect as connectSocket, createServer, type AddressInfo } from 'node:net'
import { inspect } from 'node:util'
import { Redis } from 'ioredis5'
import { describe, expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { startRedis } from '../../../support/server.ts'
import { connectForTest } from './connect-with.ts'

const server = startForSuite(() => startRedis({ access: { password: 'a b' } }))

/**
 * Starts a relay that replaces HELLO with WATCH, so that the server answers NOAUTH, as
 * Valkey 9.1 does for a disabled HELLO.
 */
async function portWithoutHello(): Promise<number> {
  const relay = createServer((near) => {
    const far = connectSocket(server().port, '127.0.0.1')
    near.on('data', (bytes) => far.write(String(bytes).replaceAll(/\r\nhello\r\n/gi, '\r\nWATCH\r\n')))
    far.pipe(near)
    near.on('error', () => undefined).on('close', () => far.destroy())
    far.on('error', () => near.destroy())
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void relay.close())
  await once(relay, 'listening')
  return (relay.address() as AddressInfo).port
}

describe('a server that answers HELLO with NOAUTH', () => {
  test('connect() logs in with AUTH', async () => {
    const holdfast = await connectForTest(`redis://:a%20b@127.0.0.1:${await portWithoutHello()}`)
    expect(await holdfast.lock('job').using(() => 'ran')).toBe('ran')
  })

  test('connect() rejects at once if the password is wrong', async () => {
    const connecting = connectForTest(`redis://:wrong@127.0.0.1:${await portWithoutHello()}`, {
      unavailableAfter: 3_600_000,
    })
    await expect(connecting).rejects.toThrow(/WRONGPASS/)
  })
})

test("the error of a user's own ioredis 5 client does not contain its refused password", async () => {
  const client = new Redis({ host: '127.0.0.1', port: server().port, password: 'mistyped' })
  client.on('error', () => undefined)
  onTestFinished(() => client.disconnect())
  const holdfast = createHoldfast(client)
  const error = await holdfast
    .lock('x')
    .tryAcquire()
    .catch((reason: unknown) => reason)
  client.disconnect()
  await holdfast.close({ drain: 0 })
  expect(String(error)).toContain('WRONGPASS')
  expect(inspect(error, { depth: Infinity })).not.toContain('mistyped')
})

test('a + in ?password= is a space, and a refusal says so', async () => {
  const url = `redis://127.0.0.1:${server().port}`
  await connectForTest(`${url}?password=a+b`)
  await expect(connectForTest(`${url}?password=c+d`)).rejects.toThrow(
    /WRONGPASS.*A \+ in the parameter password is read as a space: write %2B/,
  )
  await expect(connectForTest(`${url}?password=c%2Bd`)).rejects.toThrow(/user and password\)$/)
})

test('a client key that cannot be decrypted gets the same hint for ?sslpassword=', async () => {
  const { privateKey } = generateKeyPairSync('ed25519')
  const key = privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'a+b' })
  const url = `rediss://127.0.0.1:${server().port}?tls=${encodeURIComponent(JSON.stringify({ key }))}`
  await expect(connectForTest(`${url}&sslpassword=a+b`)).rejects.toThrow(
    /parameter sslpassword is read as a space/,
  )
})
