import { createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { systemClock } from '../../../../../src/util/clock.js'
import { Connection } from '../../../../../src/stores/zookeeper/clients/connection.js'
import { ZooKeeperError } from '../../../../../src/stores/zookeeper/clients/errors.js'
import { JuteWriter } from '../../../../../src/stores/zookeeper/clients/jute.js'
import { NodeRequests } from '../../../../../src/stores/zookeeper/clients/requests.js'

const data = Buffer.from('data')
const nodes = new NodeRequests('/base', 'open')
const SESSION = { id: 7n, password: Buffer.alloc(16, 1) }

/** What a server says to whoever greets, and to what is asked in {@link askAll}. */
const greeting = new JuteWriter()
  .int(0)
  .int(30_000)
  .long(SESSION.id)
  .buffer(SESSION.password)
  .bool(false)
  .frame()
const answers = [
  withStat(answerTo(1).buffer(data)),
  withStat(answerTo(2).strings(['a', 'b'])),
  withStat(answerTo(3).int(15).bool(false).int(0).string('/base/c')).int(-1).bool(true).int(-1),
  new JuteWriter().int(-1).long(9n).int(0).int(3).int(3).string('/base/a'),
  answerTo(4),
].map((writer) => writer.frame())

function answerTo(xid: number): JuteWriter {
  return new JuteWriter().int(xid).long(9n).int(0)
}

function withStat(to: JuteWriter): JuteWriter {
  to.long(1n).long(2n).long(3n).long(4n).int(5).int(6).int(7)
  return to.long(0n).int(4).int(0).long(8n)
}

let server: Server
/** What the server does with a new connection. */
let play: (socket: Socket) => void
beforeAll(async () => {
  server = createServer((socket) => {
    socket.on('error', () => undefined)
    play(socket)
    // One that is not read does not end either.
    socket.resume()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
})
afterAll(() => new Promise((resolve) => server.close(resolve)))

/** Says one thing to the greeting and the other to what follows, if there is another, and hangs up. */
function say(first: Buffer, second?: Buffer): void {
  play = (socket) =>
    socket.once('data', () => {
      if (second === undefined) socket.end(first)
      else socket.once('data', () => socket.end(second)).write(first)
    })
}

/** `id`: of the session to go on with. */
function open(id = 0n): Connection {
  const { port } = server.address() as AddressInfo
  const hello = { server: { host: '127.0.0.1', ip: '127.0.0.1', port }, tls: undefined, lastZxid: 0n }
  const credentials = { id, password: Buffer.alloc(16) }
  const events = { onEvent: () => undefined, onLost: () => undefined }
  return new Connection(
    { ...hello, credentials, sessionTimeoutMs: 30_000, handshakeTimeoutMs: 300 },
    systemClock,
    events,
  )
}

async function askAll(connection: Connection): Promise<PromiseSettledResult<unknown>[]> {
  await connection.handshake
  const requests = [
    nodes.getData('/a', false),
    nodes.children('/', false),
    nodes.multi([{ op: 'create', path: '/c', data, mode: 'persistent' }]),
    nodes.delete('/a'),
  ]
  return Promise.allSettled(requests.map((request) => connection.request<unknown>(request)))
}

interface Damage {
  readonly at: number
  readonly byte: number
  readonly cuts: boolean
}

function damaged(sound: Buffer, places: readonly Damage[]): Buffer {
  let bytes = Buffer.from(sound)
  for (const { at, byte, cuts } of places) {
    if (cuts) bytes = bytes.subarray(0, at % sound.length)
    else if (bytes.length > 0) bytes[at % bytes.length] = byte
  }
  return bytes
}

describe('a connection', () => {
  it('understands what the damaged streams below are made from', async () => {
    say(greeting, Buffer.concat(answers))
    const results = await askAll(open())
    expect(results).toMatchObject(
      [
        { data, stat: { mzxid: 2, version: 5 } },
        { names: ['a', 'b'] },
        { results: [{ path: '/c' }] },
        {},
      ].map((value) => ({ status: 'fulfilled', value: { value } })),
    )
  })

  it('answers or rejects everything, however the stream is damaged or cut', async () => {
    const damage = fc.record({ at: fc.nat(), byte: fc.nat(255), cuts: fc.boolean() })
    const damages = fc.array(damage, { minLength: 1, maxLength: 3 })
    await fc.assert(
      fc.asyncProperty(fc.boolean(), damages, async (isEarly, places) => {
        if (isEarly) say(damaged(greeting, places))
        else say(greeting, damaged(Buffer.concat(answers), places))
        const connection = open()
        const results = await askAll(connection).catch((error: unknown) => {
          expect(error).toBeInstanceOf(Error)
          return []
        })
        for (const result of results)
          if (result.status === 'rejected') expect(result.reason).toBeInstanceOf(ZooKeeperError)
        connection.close(new Error('done'))
      }),
      { numRuns: 150 },
    )
  })

  it('leaves a server that never ends a frame', async () => {
    play = (socket) =>
      socket.once('data', () => {
        socket.write(new JuteWriter().int(0).int(600).long(7n).buffer(SESSION.password).bool(false).frame())
        socket.write(Buffer.from([0, 255, 255, 255]))
        const drip = setInterval(() => socket.write(Buffer.alloc(1_000)), 5)
        socket.once('close', () => clearInterval(drip))
      })
    const results = await askAll(open())
    expect(results.map(({ status }) => status)).toEqual(Array(4).fill('rejected'))
    expect(
      results.map((result) => result.status === 'rejected' && (result.reason as ZooKeeperError).outcome),
    ).toEqual(['not-applied', 'not-applied', 'unknown', 'unknown'])
  })

  it('leaves a server that takes connections and says nothing', async () => {
    play = () => undefined
    await expect(open().handshake).rejects.toThrow(/handshake timed out after 300 ms/)
  })

  it('takes a new session for the end of the old one', async () => {
    say(greeting)
    await expect(open(SESSION.id + 1n).handshake).rejects.toMatchObject({ code: 'SessionExpired' })
    await expect(open(SESSION.id).handshake).resolves.toMatchObject(SESSION)
  })

  it('refuses a request that the server would hang up on, and goes on', async () => {
    say(greeting, Buffer.concat(answers))
    const connection = open()
    await connection.handshake
    const large = connection.request(nodes.create('/large', Buffer.alloc(2 ** 20), 'persistent'))
    await expect(large).rejects.toMatchObject({ code: 'TooLarge', outcome: 'not-applied' })
    await expect(large).rejects.toThrow(/create \/base\/large: \d{7} bytes.*1048575 \(jute.maxbuffer\)/)
    expect(connection.isOpen).toBe(true)
    connection.close(new Error('done'))
  })
})
