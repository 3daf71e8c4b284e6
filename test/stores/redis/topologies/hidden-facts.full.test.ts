/** A real server behind a relay that alters its replies as managed services and Envoy do. */
import { once } from 'node:events'
import { createConnection, createServer, type AddressInfo } from 'node:net'
import { connect, type Holdfast, type HoldfastOptions } from 'holdfast'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { eventually } from '../../../support/eventually.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'
import { collectWarnings } from '../../sql/warnings.ts'

type Rewrite = (replies: string) => string

let server: RedisServer
beforeAll(async () => {
  server = await startRedis({ args: ['--maxmemory', '100mb', '--maxmemory-policy', 'volatile-lru'] })
})
afterAll(() => server.stop())

async function connectThrough(rewrite: Rewrite, options: HoldfastOptions = {}): Promise<Holdfast> {
  const relay = createServer((client) => {
    const upstream = createConnection(server.port, '127.0.0.1').setEncoding('latin1')
    client.on('error', () => undefined).on('close', () => upstream.destroy())
    upstream.on('error', () => undefined).on('close', () => client.destroy())
    client.pipe(upstream).on('data', (replies: string) => client.write(rewrite(replies), 'latin1'))
  })
  onTestFinished(() => void relay.close())
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  return connect(`redis://127.0.0.1:${(relay.address() as AddressInfo).port}`, options)
}

/** Turns fields of INFO into comments of the same length. */
function hiding(...fields: readonly string[]): Rewrite {
  return (replies) =>
    replies.replaceAll(/^\w+(?=:)/gm, (name) => (fields.includes(name) ? '#'.repeat(name.length) : name))
}

test('the doctor reports eviction if the policy evicts and INFO omits maxmemory', async () => {
  await using holdfast = await connectThrough(hiding('maxmemory'))
  expect((await holdfast.doctor()).findings[0]).toMatchObject({
    code: 'eviction',
    severity: 'error',
    what: 'maxmemory is not reported and maxmemory-policy is volatile-lru.',
  })
})

test("the doctor does not take Envoy's reply to TIME for the server's clock", async () => {
  await using holdfast = await connectThrough((replies) =>
    replies.replaceAll(
      /(\*2\r\n\$10\r\n(\d+)\r\n)\$\d\r\n\d+/g,
      (_, start: string, seconds: string) => `${start}$16\r\n${seconds}000000`,
    ),
  )
  const text = (await holdfast.doctor()).text()
  expect(text).not.toContain('clock-offset')
  expect(text).toContain('TIME (a proxy answered')
})

test.for([
  ['any', ['connected_slaves'], 1],
  ['majority', ['connected_slaves'], 1],
  ['all', ['role', 'connected_slaves'], 1],
  ['all', [], 0],
  [undefined, ['connected_slaves'], 0],
] as const)(
  'with acks %s, and INFO without %j, locks are granted with %i warnings',
  async ([acks, fields, count]) => {
    const warnings = collectWarnings('HOLDFAST_REPLICAS_HIDDEN')
    let readings = 0
    const rewrite: Rewrite = (replies) => {
      if (replies.includes('# Replication')) readings++
      return hiding(...fields)(replies)
    }
    await using holdfast = await connectThrough(rewrite, { replication: { acks } })
    const lock = holdfast.lock('job')
    await lock.using(() => undefined)
    readings = 0
    await eventually(() => lock.using(() => readings > 0), 'the replicas have been counted again')
    expect(warnings).toHaveLength(count)
  },
)
