/** Tests that a custom stream is found below TLS, which depends on internals of pg and of Node. */
import { Socket } from 'node:net'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { createHoldfast } from '../../../../src/index.ts'
import { startForSuite } from '../../../contract/servers.ts'
import { makeCertificateFiles } from '../../../support/addresses.ts'
import { startPostgres } from '../../../support/databases/postgres.ts'

const server = startForSuite(async () => {
  using files = await makeCertificateFiles()
  const settings = { ssl: 'on', ssl_cert_file: files.cert, ssl_key_file: files.key }
  return await startPostgres({ fast: true, settings })
})

class Tunnel extends Socket {
  override connect(): this {
    return super.connect(server().port, '127.0.0.1')
  }
}

async function connectForTestTls(stream: Socket): Promise<pg.Client> {
  const ssl = { rejectUnauthorized: false }
  // Older versions of pg accept no factory.
  const client = new pg.Client({ connectionString: server().url, ssl, stream: stream as never })
  await client.connect()
  onTestFinished(() => client.end())
  expect(client.connection.stream).toHaveProperty('encrypted', true)
  return client
}

test('a pg.Client with TLS is refused if it uses a tunnel, and accepted otherwise', async () => {
  const tunnelled = await connectForTestTls(new Tunnel())
  expect(() => createHoldfast(tunnelled)).toThrow(/custom stream/)
  await createHoldfast(await connectForTestTls(new Socket())).close()
})
