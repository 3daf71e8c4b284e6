/** Tests Holdfast's own connections to a server that demands a client certificate. */
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { createHoldfast, type Holdfast } from '../../../../src/index.ts'
import { parseAddressOf } from '../../../../src/stores/address/address.ts'
import { diagnoseConnection } from '../../../../src/stores/redis/clients/diagnose.ts'
import { makeCertificates, type Certificates } from '../../../support/access.ts'
import { GLIDE_TIMEOUTS, GlideClient } from '../../../support/glide.ts'
import { startReplicas, writeThrough, type Replicas } from '../../../support/replicas.ts'
import { RespConnection } from '../../../support/resp-connection.ts'

let tls: Certificates
let servers: Replicas
beforeAll(async () => {
  tls = await makeCertificates()
  servers = await startReplicas({ replicas: 1, access: { tls } })
  await writeThrough(servers.primary, 1, 'SET', 'confirmed', 1)
}, 60_000)
afterAll(() => servers[Symbol.asyncDispose]())

const pemFile = (name: keyof Certificates): string => join(servers.primary.dir, 'tls', `${name}.pem`)

/** Connections that are open stay so. */
async function demandCertificates(): Promise<void> {
  const admin = await RespConnection.open(servers.primary.port, { tls })
  await admin.send('CONFIG', 'SET', 'tls-auth-clients', 'yes')
  onTestFinished(async () => {
    await admin.send('CONFIG', 'SET', 'tls-auth-clients', 'no')
    admin.close()
  })
}

async function openWithGlide(tlsSettings: object): Promise<Holdfast> {
  const client = await GlideClient.createClient({
    ...GLIDE_TIMEOUTS,
    addresses: [{ host: '127.0.0.1', port: servers.primary.port }],
    useTLS: true,
    advancedConfiguration: {
      ...GLIDE_TIMEOUTS.advancedConfiguration,
      tlsAdvancedConfiguration: { rootCertificates: tls.ca, ...tlsSettings },
    },
  })
  onTestFinished(() => client.close())
  return createHoldfast(client)
}

test.for(['bytes', 'path'] as const)("a grant presents valkey-glide's mutualTls of kind %s", async (kind) => {
  const mutualTls = {
    bytes: { kind, clientCertificate: tls.cert, clientKey: Buffer.from(tls.key) },
    path: { kind, clientCertPath: pemFile('cert'), clientKeyPath: pemFile('key') },
  }[kind]
  await using holdfast = await openWithGlide({ mutualTls })
  await demandCertificates()
  expect(await holdfast.lock(kind).tryUsing(() => 'ran')).toMatchObject({ value: 'ran' })
})

test('a grant with valkey-glide names the missing certificate', async () => {
  await using holdfast = await openWithGlide({})
  await demandCertificates()
  await expect(holdfast.lock('order').tryAcquire()).rejects.toThrow(/for WAIT: .*certificate required/)
})

test('the diagnosis of an address names the missing certificate', async () => {
  await demandCertificates()
  const address = parseAddressOf(`${servers.primary.url}?sslmode=no-verify`, 'redis')
  expect(await diagnoseConnection(address)).toMatch(/certificate required/)
})
