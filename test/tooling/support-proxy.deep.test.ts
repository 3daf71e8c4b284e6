import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { RespConnection } from '../support/resp-connection.ts'
import { startProxy, type Proxy } from '../support/proxy.ts'
import { startRedis, type RedisServer } from '../support/server.ts'

let server: RedisServer
let proxy: Proxy
let connections: RespConnection[]

beforeAll(async () => {
  server = await startRedis()
})
afterAll(() => server.stop())
beforeEach(async () => {
  await server.send('FLUSHALL')
  proxy = await startProxy({ port: server.port })
  connections = []
})
afterEach(() => {
  for (const connection of connections) connection.close()
  proxy.close()
})

async function open(port = proxy.port): Promise<RespConnection> {
  const connection = await RespConnection.open(port)
  connections.push(connection)
  return connection
}

/** Tracks the state of a promise without awaiting it. */
function watch(promise: Promise<unknown>): { state: string } {
  const seen = { state: 'pending' }
  promise.then(
    (value) => (seen.state = `resolved ${String(value)}`),
    (error: unknown) => (seen.state = `rejected ${String(error)}`),
  )
  return seen
}

const get = (key: string): Promise<unknown> => server.send('GET', key)

describe('the test proxy in front of a non-RESP server', () => {
  it('treats each chunk from the client as a request, and the next data from the server as its reply', async () => {
    using opaqueProxy = await startProxy({ port: server.port, opaque: true })
    const connection = await open(opaqueProxy.port)
    expect(await connection.send('SET', 'a', '1')).toBe('OK')
    expect(opaqueProxy.count(/SET[^]*a/)).toBe(1)
    opaqueProxy.dropReply(/INCR/)
    await expect(connection.send('INCR', 'a')).rejects.toThrow()
    expect(await get('a')).toBe('2')
  })
})

describe('the test proxy', () => {
  it("drops replies and cuts server connections without closing the client's socket", async () => {
    const [connection, other] = [await open(), await open()]
    proxy.loseReplies('INCR')
    const lost = watch(connection.send('INCR', 'a'))
    await eventually(async () => (await get('a')) === '1', 'the request has arrived')
    expect(await other.send('GET', 'a')).toBe('1')
    proxy.cutServers()
    const silent = watch(other.send('GET', 'a'))
    await eventually(() => proxy.count('GET') === 2, 'the request was sent')
    expect([lost.state, silent.state, proxy.connections]).toEqual(['pending', 'pending', 2])
  })

  it('forwards and counts commands, and forwards their replies', async () => {
    const connection = await open()
    const replies = await Promise.all([
      connection.send('SET', 'a', '1'),
      connection.send('GET', 'a'),
      connection.send('GET', 'b'),
    ])
    expect(replies).toEqual(['OK', '1', null])
    expect(proxy.count()).toBe(3)
    expect(proxy.count('get')).toBe(2)
    expect(proxy.count(/^GET b$/)).toBe(1)
    expect(proxy.requests[0]?.argv).toEqual(['SET', 'a', '1'])
  })

  it('forwards large values over several connections', async () => {
    const big = 'x'.repeat(300_000)
    const several = await Promise.all([open(), open(), open()])
    await Promise.all(several.map((connection, i) => connection.send('SET', `big${i}`, big)))
    expect(await several[0].send('GET', 'big2')).toBe(big)
    expect(proxy.connections).toBe(3)
  })

  it('discards all traffic in black-hole mode and keeps the sockets open', async () => {
    const connection = await open()
    await connection.send('PING')
    proxy.blackHole()
    const lost = watch(connection.send('SET', 'a', '1'))
    const newcomer = watch((await open()).send('PING'))
    await eventually(() => proxy.count() === 3, 'both requests arrived')
    expect(await get('a')).toBeNull()
    expect(proxy.connections).toBe(2)
    await proxy.pass()
    expect(await (await open()).send('PING')).toBe('PONG')
    expect([lost.state, newcomer.state]).toEqual(['pending', 'pending'])
    proxy.cutAll()
    await eventually(() => lost.state.startsWith('rejected'), 'the old connection closes when it is cut')
  })

  it('delays matching requests', async () => {
    const connection = await open()
    proxy.delayRequests(100, 'SET')
    const begun = performance.now()
    await Promise.all([
      connection.send('SET', 'a', '1'),
      connection.send('SET', 'b', '1'),
      connection.send('PING'),
    ])
    expect(performance.now() - begun).toBeGreaterThanOrEqual(99)
  })

  it('delays replies after the server has executed the request', async () => {
    const connection = await open()
    proxy.delayReplies(100)
    const begun = performance.now()
    const reply = watch(connection.send('SET', 'a', '1'))
    await eventually(async () => (await get('a')) === '1', 'the server has executed the request')
    await eventually(() => reply.state === 'resolved OK', 'the reply has arrived')
    expect(performance.now() - begun).toBeGreaterThanOrEqual(99)
  })

  it('holds back a matching request and all later requests on the same connection, while other connections continue', async () => {
    const [one, other] = [await open(), await open()]
    const gate = proxy.holdRequests(/^SET a/)
    const first = watch(one.send('SET', 'a', 'one'))
    const behind = watch(one.send('PING'))
    expect((await gate.caught())?.argv).toEqual(['SET', 'a', 'one'])
    expect(await other.send('SET', 'b', 'other')).toBe('OK')
    expect([first.state, behind.state]).toEqual(['pending', 'pending'])
    gate.release()
    await eventually(() => behind.state === 'resolved PONG', 'the held requests are answered')
    expect(await get('a')).toBe('one')
    expect(await other.send('SET', 'a', 'later')).toBe('OK')
  })

  it('releases held requests one at a time, or drops them', async () => {
    const connection = await open()
    const gate = proxy.holdRequests('INCR')
    const replies = [1, 2, 3].map(() => watch(connection.send('INCR', 'n')))
    await gate.caught()
    gate.releaseNext()
    await gate.caught(2)
    await eventually(() => replies[0]?.state === 'resolved 1', 'the first is answered')
    expect(gate.held).toHaveLength(1)
    gate.drop()
    await eventually(
      () => replies[1]?.state === 'resolved 2',
      'the reply to the third request resolves the second call',
    )
    expect(await get('n')).toBe('2')
  })

  it('delivers a held request after its client has disconnected', async () => {
    const connection = await open()
    const gate = proxy.holdRequests('SET')
    const sent = watch(connection.send('SET', 'a', 'late'))
    await gate.caught()
    proxy.cutClients()
    await eventually(() => sent.state.startsWith('rejected'), 'the client sees the disconnect')
    await server.send('SET', 'a', 'newer')
    gate.release()
    await eventually(async () => (await get('a')) === 'late', 'the late request arrives')
  })

  it('holds back the reply to a request that matches a filter', async () => {
    const connection = await open()
    const gate = proxy.holdReplies('INCR')
    const before = watch(connection.send('GET', 'n'))
    const held = watch(connection.send('INCR', 'n'))
    await gate.caught()
    await eventually(() => before.state === 'resolved null', 'the reply before it has come')
    expect(held.state).toBe('pending')
    expect(await get('n')).toBe('1')
    gate.release()
    await eventually(() => held.state === 'resolved 1', 'the reply has arrived')
  })

  it('can hold back pub/sub messages, although they are not replies to a request', async () => {
    const connection = await open()
    await connection.send('SUBSCRIBE', 'news')
    const gate = proxy.holdReplies((reply) => reply.request === undefined)
    await server.send('PUBLISH', 'news', 'hello')
    const message = await gate.caught()
    expect(message?.value).toEqual(['message', 'news', 'hello'])
    const behind = watch(connection.send('PING'))
    await eventually(() => proxy.count('PING') === 1, 'the next request arrived')
    expect(behind.state).toBe('pending')
  })

  it('dropReply closes the connection after the server has executed the request', async () => {
    const connection = await open()
    proxy.dropReply('INCR')
    await expect(connection.send('INCR', 'n')).rejects.toThrow('closed')
    expect(await get('n')).toBe('1')
    expect(await (await open()).send('INCR', 'n')).toBe(2)
  })

  it('dropRequest closes the connection before the server receives the request', async () => {
    const connection = await open()
    proxy.dropRequest('INCR')
    await expect(connection.send('INCR', 'n')).rejects.toThrow('closed')
    expect(await get('n')).toBeNull()
  })

  it('can refuse new connections while keeping existing ones open', async () => {
    const connection = await open()
    await connection.send('PING')
    proxy.refuse()
    await expect(RespConnection.open(proxy.port)).rejects.toThrow('ECONNREFUSED')
    expect(await connection.send('PING')).toBe('PONG')
    await proxy.accept()
    expect(await (await open()).send('PING')).toBe('PONG')
  })

  it('sendAgain replays a request on a new connection, in the same database', async () => {
    const connection = await open()
    await connection.send('SELECT', 3)
    await connection.send('INCR', 'n')
    const request = proxy.requests.find(({ name }) => name === 'INCR')
    if (request === undefined) throw new Error('the request was not seen')
    expect(await proxy.sendAgain(request)).toBe(2)
    expect(await connection.send('GET', 'n')).toBe('2')
  })

  it('closes the client connection when the server closes its side', async () => {
    const connection = await open()
    await connection.send('PING')
    await server.send('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes')
    await eventually(() => proxy.connections === 0, 'the client side was closed')
    await expect(connection.send('PING')).rejects.toThrow('closed')
  })
})
