import { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { sqlDriverOf } from '../../../../../src/stores/sql/clients/detect.ts'

// This depends on a private field of Node's, so it needs no server, and runs on every tested version of Node.
test("a pg.Client's custom stream is found below a TLS socket", () => {
  const stream = new TLSSocket(new Duplex({ read: () => undefined }))
  onTestFinished(() => void stream.destroy())
  const client = new pg.Client()
  Object.assign(client.connection, { stream })
  expect(() => sqlDriverOf(client)).toThrow(/custom stream/)
})
