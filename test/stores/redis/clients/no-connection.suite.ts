/** What `Holdfast.connect` says when it gets to no server: the reason at each address, in the same words over every library, and what to do. */
import { createServer, type Server, type Socket } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connectTo } from '../../../../src/stores/redis/clients/connect.js'
import '../../../support/glide.js'
import { freePort } from '../../../support/ports.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const SHORT = 100
/** Much longer than a test may take: whoever is refused is told at once. */
const LONG = 3_600_000

/** Declares the tests; the names are those under which the packages are installed here. */
export function describeNoConnection(libraries: readonly string[]): void {
  const knowSentinels = libraries.filter((library) => !library.includes('glide'))
  let dead: readonly string[]
  let closing: Server
  let server: RedisServer
  let sentinel: RedisServer
  beforeAll(async () => {
    dead = [`127.0.0.1:${String(await freePort())}`, `127.0.0.1:${String(await freePort())}`]
    closing = await listening((socket) => socket.destroy())
    server = await startRedis()
    await server.send('CONFIG', 'SET', 'requirepass', 'right')
    const monitor = [
      `sentinel monitor main 127.0.0.1 ${String(server.port)} 1`,
      'sentinel auth-pass main right',
    ]
    sentinel = await startRedis({ sentinel: monitor })
  })
  afterAll(async () => {
    closing.close()
    await Promise.all([server.stop(), sentinel.stop()])
  })

  describe.each(libraries)('%s', (library) => {
    it('a dead server, and a dead cluster: each address, and that nobody listens', async () => {
      const [one = '', other = ''] = dead
      const refused = (at: string): string => `connect ECONNREFUSED ${at}`
      expect(await said(library, `redis://${one}`, SHORT)).toMatch(
        `${refused(one)} (nothing is listening there: `,
      )
      const ofBoth = `${refused(one)}, ${refused(other)} (nothing is listening there: `
      expect(await said(library, `redis+cluster://who:secret@${one},${other}`, SHORT)).toMatch(ofBoth)
    })

    it('a port that hangs up: that it does, and where', async () => {
      const at = addressOf(closing)
      const hangsUp = new RegExp(`${at}: .*(closed|ECONNRESET|EPIPE).* \\(the server closed the connection: `)
      expect(await said(library, `redis://${at}`, SHORT)).toMatch(hangsUp)
      expect(await said(library, `redis+cluster://${at}`, SHORT)).toMatch(hangsUp)
    })

    it('a wrong password and none: at once, and what to check', async () => {
      const at = `127.0.0.1:${String(server.port)}`
      const wrong = `${at}: WRONGPASS invalid username-password pair or user is disabled. (check user and password)`
      expect(await said(library, `redis://:wrong@${at}`, LONG)).toMatch(wrong)
      expect(await said(library, `redis+cluster://:wrong@${at}`, LONG)).toMatch(wrong)
      const none = `${at}: NOAUTH Authentication required. (check user and password)`
      expect(await said(library, `redis://${at}`, LONG)).toMatch(none)
    })
  })

  describe.each(knowSentinels)('%s by Sentinels', (library) => {
    it('dead ones: each of them', async () => {
      const [one = '', other = ''] = dead
      const text = await said(library, `redis+sentinel://${one},${other}/main?sentinelPassword=secret`, SHORT)
      expect(text).toMatch(
        `connect ECONNREFUSED ${one}, connect ECONNREFUSED ${other} (nothing is listening there: `,
      )
    })

    it('that do not know the name, or whose primary does not know the password: at once', async () => {
      const at = `127.0.0.1:${String(sentinel.port)}`
      expect(await said(library, `redis+sentinel://${at}/nobody`, LONG)).toMatch(
        `${at}: ERR No such master with that name: 'nobody' (SENTINEL MASTERS lists the names`,
      )
      expect(await said(library, `redis+sentinel://:wrong@${at}/main`, LONG)).toMatch(
        `127.0.0.1:${String(server.port)}: WRONGPASS`,
      )
    })
  })
}

/** What becomes of connecting, without a secret. */
async function said(library: string, url: string, limitMs: number): Promise<string> {
  const packageName = library.replace(/\d$/, '')
  const find = async (name: string): Promise<unknown> =>
    name === packageName ? ((await import(library)) as unknown) : undefined
  const error: unknown = await connectTo(url, limitMs, find).then(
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
