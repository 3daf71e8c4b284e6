/** Three processes with 20 requests each refresh one single-use token through `singleFlight`. */
import { fork } from 'node:child_process'
import { on, once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { startRedis } from '../support/server.ts'
import { Gate } from './concurrency.ts'
import { TS_LOADER } from '../support/ts-loader.ts'

const program = fileURLToPath(new URL('token-refresh.program.ts', import.meta.url))

/** Starts a token endpoint that accepts each refresh token once, and replies when `gate` opens. */
async function startTokenServer() {
  const state = { generation: 0, isDown: false, gate: new Gate(), received: [] as string[] }
  const reply = async (refreshToken: string): Promise<readonly [number, string]> => {
    state.received.push(refreshToken)
    await state.gate.opened
    if (state.isDown) return [503, 'unavailable']
    if (refreshToken !== `refresh-${state.generation}`) return [400, 'invalid_grant']
    const generation = ++state.generation
    return [200, JSON.stringify({ access: `access-${generation}`, refresh: `refresh-${generation}` })]
  }
  const server = createServer((request, response) => {
    void text(request)
      .then(reply)
      .then(([status, body]) => response.writeHead(status, { connection: 'close' }).end(body))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { state, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

function startWorker(args: readonly string[]) {
  const child = fork(program, args, { execArgv: ['--import', TS_LOADER, '--unhandled-rejections=strict'] })
  const messages = on(child, 'message')
  onTestFinished(() => void child.kill())
  return { child, receive: async () => ((await messages.next()).value as unknown[])[0] }
}

test('3 processes × 20 requests use each refresh token once, and try a failing refresh once per process', async () => {
  await using redis = await startRedis()
  await redis.send('SET', 'refresh-token', 'refresh-0')
  const { state, url } = await startTokenServer()
  const workers = Array.from({ length: 3 }, () => startWorker([redis.url, url]))
  const receiveAll = () => Promise.all(workers.map(({ receive }) => receive()))
  await receiveAll()
  const serveRequests = async () => {
    await redis.send('DEL', 'access-token')
    state.gate = new Gate()
    for (const { child } of workers) child.send('serve')
    // Delay the reply until all 60 requests have found the access token missing.
    await receiveAll()
    state.gate.open()
    return { results: (await receiveAll()).flat(), refreshes: state.received.splice(0) }
  }
  const times = (count: number, value: string) => Array<string>(count).fill(value)

  expect(await serveRequests()).toEqual({ results: times(60, 'access-1'), refreshes: ['refresh-0'] })
  state.isDown = true
  expect(await serveRequests()).toEqual({
    results: times(60, 'Error: unavailable'),
    refreshes: times(3, 'refresh-1'),
  })
  state.isDown = false
  expect(await serveRequests()).toEqual({ results: times(60, 'access-2'), refreshes: ['refresh-1'] })

  const exits = workers.map(({ child }) => once(child, 'exit'))
  for (const { child } of workers) child.disconnect()
  expect(await Promise.all(exits)).toEqual(Array(3).fill([0, null]))
}, 60_000)
