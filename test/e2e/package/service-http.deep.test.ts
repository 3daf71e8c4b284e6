/** Stops the service of docs/shutdown.md, with its HTTP server as the only part, in the middle of each kind of request. */
import { once } from 'node:events'
import { Agent, get, type IncomingMessage } from 'node:http'
import { get as getSecurely } from 'node:https'
import { buffer, text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { makeCertificates } from '../../support/access.ts'
import { freePort } from '../../support/ports.ts'
import { startRedis } from '../../support/server.ts'
import { HTTP_SERVER, paste, replaceIn, serviceOf, startPasted, type Replacement } from './pasted-code.ts'

const SIZE = 20_000_000
const APPLICATION = `
import https from 'node:https'

async function work() {
  await holdfast.lock('lock:order').using(async () => {
    if (!stopping.signal.aborted) await once(stopping.signal, 'abort')
    await sleep(300) // a service that does not wait for this work closes meanwhile
  })
  await holdfast.lock('lock:receipt').using(() => console.log('finished'))
}

async function app({ url }, response) {
  if (url === '/large') return response.end(Buffer.alloc(${SIZE}))
  if (url === '/connections') return response.end(String(lastResponses.size))
  if (url === '/work') void work()
  if (url === '/slow') {
    console.log('working')
    await work()
    const { now } = Date
    Date.now = () => now() + 7_200_000
  }
  if (url === '/hang') void holdfast.lock('lock:order').using(() => new Promise(() => {}))
  if (url === '/forget') await holdfast.lock('lock:order').acquire()
  response.writeHead(202).end()
}

server.on('upgrade', (_, socket) => {
  void work()
  socket.write('HTTP/1.1 101 Switching Protocols\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n\\r\\n')
})
server.on('listening', () => {
  console.log('listening')
  stopping.signal.onabort = () => setImmediate(console.log, 'stopping')
})`
const CLEAN_EXIT = { code: 0, stderr: '' }

const certificates = await makeCertificates()
const HTTPS: Replacement = ['createServer(app)', `https.createServer(${JSON.stringify(certificates)}, app)`]

async function startService(...changes: readonly Replacement[]) {
  const redis = await startRedis()
  onTestFinished(() => redis.stop())
  const port = await freePort()
  const program = startPasted(
    replaceIn(paste(HTTP_SERVER, APPLICATION, serviceOf('runServer')), [
      ['redis://localhost:6379', redis.url],
      ['listen(3000)', `listen(${port}, '127.0.0.1')`],
      ['const lastResponses', 'globalThis.lastResponses'],
      ...changes,
    ]),
  )
  await program.untilPrinted('listening')
  const send = changes.includes(HTTPS) ? getSecurely : get
  const request = (path: string, headers = {}, agent: Agent | false = false): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      send({ host: '127.0.0.1', port, path, headers, agent, ca: certificates.ca }, resolve)
        .on('upgrade', resolve)
        .on('error', reject)
    })
  return { ...program, redis, request }
}

test.for([
  ['HTTP', []],
  ['HTTPS', [HTTPS]],
] as const)(
  'over %s, forgets closed connections, and sends a slow client everything',
  async ([, changes]) => {
    const service = await startService(...changes)
    await text(await service.request('/'))
    await expect.poll(() => service.request('/connections').then(text), { timeout: 10_000 }).toBe('1')
    const response = await service.request('/large')
    await once(response, 'readable')
    const exit = service.terminate()
    await service.untilPrinted('stopping')
    expect((await buffer(response)).length).toBe(SIZE)
    expect(await exit).toMatchObject(CLEAN_EXIT)
  },
)

test.for([
  ['after status 202', {}, 202],
  ['on a WebSocket', { connection: 'Upgrade', upgrade: 'websocket' }, 101],
] as const)('work %s finishes, and can take its next lock', async ([, headers, status]) => {
  const service = await startService()
  expect((await service.request('/work', headers)).statusCode).toBe(status)
  const exit = await service.terminate()
  expect(exit).toMatchObject(CLEAN_EXIT)
  expect(exit.stdout).toContain('finished')
})

test.for([
  ['work that is cut off', '/hang'],
  ['an unreleased lease', '/forget'],
] as const)('at the deadline, logs %s, leaves its lock, and exits with 1', async ([, path]) => {
  const service = await startService([/(DEADLINE_MS|DRAIN_MS) = .*/g, '$1 = 200'])
  await service.request(path)
  await expect.poll(() => service.redis.send('EXISTS', 'lock:order'), { timeout: 10_000 }).toBe(1)
  const { code, stderr } = await service.terminate()
  expect(stderr).toMatch(/shutdown deadline.*lock:order/s)
  expect(code).toBe(1)
  expect(await service.redis.send('EXISTS', 'lock:order')).toBe(1)
})

test("serves a busy keep-alive client's next request, and then ends its connection", async () => {
  const service = await startService(['Date.now() + 500', 'Infinity'])
  const agent = new Agent({ keepAlive: true })
  await text(await service.request('/', {}, agent))
  const exit = service.terminate()
  await service.untilPrinted('stopping')
  expect((await service.request('/', {}, agent)).resume().headers.connection).toBe('close')
  expect(await exit).toMatchObject(CLEAN_EXIT)
})

test('counts the quiet time from the end of a slow request', async () => {
  const service = await startService(['Date.now() + 500', 'Date.now() + 3_600_000'])
  const agent = new Agent({ keepAlive: true })
  const slowResponse = service.request('/slow', {}, agent)
  await service.untilPrinted('working')
  const exit = service.terminate()
  await text(await slowResponse)
  await sleep(300) // a service whose quiet time is over closes the connection meanwhile
  expect((await service.request('/', {}, agent)).resume().headers.connection).toBe('close')
  expect(await exit).toMatchObject(CLEAN_EXIT)
})

test('an idle service waits for neither the deadline nor the drain', async () => {
  const service = await startService([/(DEADLINE_MS|DRAIN_MS) = .*/g, '$1 = 3_600_000'])
  await text(await service.request('/', { connection: 'keep-alive' }))
  expect(await service.terminate()).toMatchObject(CLEAN_EXIT)
})
