/** When `connect()` reaches no server, its error gives each address, the reason and advice. */
import { createServer, type Server, type Socket } from 'node:net'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { connectTo } from '../../../../src/stores/redis/clients/connect.ts'
import { simulateEachTest } from '../../../sim/each-test.ts'
import { freePort } from '../../../support/ports.ts'
import { startRedis, type RedisServer } from '../../../support/server.ts'

const SHORT_TIMEOUT_MS = 100
/** Far longer than the test timeout, so a refused login must be reported immediately. */
const LONG_TIMEOUT_MS = 3_600_000

let dead: readonly string[]
let server: RedisServer
let sentinel: RedisServer
beforeAll(async () => {
  dead = [`127.0.0.1:${String(await freePort())}`, `127.0.0.1:${String(await freePort())}`]
  server = await startRedis()
  await server.send('CONFIG', 'SET', 'requirepass', 'right')
  const monitor = [
    `sentinel monitor main 127.0.0.1 ${String(server.port)} 1`,
    'sentinel auth-pass main right',
  ]
  sentinel = await startRedis({ sentinel: monitor })
})
afterAll(async () => {
  await Promise.all([server.stop(), sentinel.stop()])
})
simulateEachTest()
beforeEach(() => {
  server.joinSimulation()
  sentinel.joinSimulation()
})

describe('a failed connect', () => {
  it('reports every address that it tried when no server or cluster node is listening', async () => {
    const [one = '', other = ''] = dead
    const refused = (at: string): string => `connect ECONNREFUSED ${at}`
    expect(await connectError(`redis://${one}`, SHORT_TIMEOUT_MS)).toMatch(
      `${refused(one)} (nothing is listening there: `,
    )
    const ofBoth = `${refused(one)}, ${refused(other)} (nothing is listening there: `
    expect(await connectError(`redis+cluster://who:secret@${one},${other}`, SHORT_TIMEOUT_MS)).toMatch(ofBoth)
  })

  it('names the address of a server that closes the connection', async () => {
    const closing = await listening((socket) => socket.destroy())
    onTestFinished(() => void closing.close())
    const at = addressOf(closing)
    const closedPattern = new RegExp(
      `${at}: .*(closed|ECONNRESET|EPIPE).* \\(the server closed the connection: `,
    )
    expect(await connectError(`redis://${at}`, SHORT_TIMEOUT_MS)).toMatch(closedPattern)
    expect(await connectError(`redis+cluster://${at}`, SHORT_TIMEOUT_MS)).toMatch(closedPattern)
  })

  it('reports a wrong or missing password immediately, with advice', async () => {
    const at = `127.0.0.1:${String(server.port)}`
    const wrong = `${at}: WRONGPASS invalid username-password pair or user is disabled. (check user and password)`
    expect(await connectError(`redis://:wrong@${at}`, LONG_TIMEOUT_MS)).toMatch(wrong)
    expect(await connectError(`redis+cluster://:wrong@${at}`, LONG_TIMEOUT_MS)).toMatch(wrong)
    const none = `${at}: NOAUTH Authentication required. (check user and password)`
    expect(await connectError(`redis://${at}`, LONG_TIMEOUT_MS)).toMatch(none)
  })
})

describe('a failed connect through Sentinel', () => {
  it('reports the address of every Sentinel that is not listening', async () => {
    const [one = '', other = ''] = dead
    const text = await connectError(
      `redis+sentinel://${one},${other}/main?sentinelPassword=secret`,
      SHORT_TIMEOUT_MS,
    )
    expect(text).toMatch(
      `connect ECONNREFUSED ${one}, connect ECONNREFUSED ${other} (nothing is listening there: `,
    )
  })

  it('reports an unknown master name or a wrong password immediately', async () => {
    const at = `127.0.0.1:${String(sentinel.port)}`
    expect(await connectError(`redis+sentinel://${at}/nobody`, LONG_TIMEOUT_MS)).toMatch(
      `${at}: ERR No such master with that name: 'nobody' (SENTINEL MASTERS lists the names`,
    )
    expect(await connectError(`redis+sentinel://:wrong@${at}/main`, LONG_TIMEOUT_MS)).toMatch(
      `127.0.0.1:${String(server.port)}: WRONGPASS`,
    )
  })
})

/** Returns the message of the connect error, after checking that it contains no password. */
async function connectError(url: string, limitMs: number): Promise<string> {
  const error: unknown = await connectTo(url, limitMs).then(
    () => 'connected',
    (thrown: unknown) => thrown,
  )
  expect(error).toHaveProperty('cause')
  expect(String(error)).not.toMatch(/secret|wrong\b/)
  return String(error)
}

async function listening(answer: (socket: Socket) => void): Promise<Server> {
  const server = createServer(answer)
  const port = await freePort()
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  return server
}

function addressOf(server: Server): string {
  const address = server.address()
  return typeof address === 'object' ? `127.0.0.1:${String(address?.port)}` : ''
}
