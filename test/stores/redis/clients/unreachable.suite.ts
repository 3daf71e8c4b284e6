/** What callers hear when a client does not get to its server: where that is, and why, whether the client's user listens or not. */
import { createServer } from 'node:net'
import { Cluster as Cluster6, Redis as Redis6 } from 'ioredis'
import { Valkey } from 'iovalkey'
import { createClient as createCoreClient } from '@redis/client'
import * as nodeRedis5 from 'redis5'
import * as nodeRedis6 from 'redis'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { eventually } from '../../../support/eventually.js'
import { GlideClient, GlideClusterClient } from '../../../support/glide.js'
import { freePort } from '../../../support/ports.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const HOST = '127.0.0.1'

/** A client that is on its way to a server, and how to end it. */
interface OnItsWay {
  readonly client: object
  end(): unknown
}

/** Starts connecting. */
export type Start = (port: number, password: string | undefined) => OnItsWay | Promise<OnItsWay>

/** Of ioredis, whose errors nobody listens to. */
export const IOREDIS: Readonly<Record<string, Start>> = {
  ioredis: (port, password) => ending(new Redis6({ host: HOST, port, ...secret(password) })),
  'ioredis in a cluster': (port, password) =>
    ending(new Cluster6([{ host: HOST, port }], { redisOptions: secret(password) })),
}

/** All others. node-redis ends the process where nobody listens. */
export const OTHERS: Readonly<Record<string, Start>> = {
  'ioredis by Sentinels': (port, password) =>
    ending(new Redis6({ sentinels: [{ host: HOST, port }], name: 'main', ...secret(password) })),
  'ioredis with a key prefix': (port, password) =>
    ending(
      new Redis6({ host: HOST, port, keyPrefix: 'app:', lazyConnect: true, ...secret(password) }).on(
        'error',
        () => undefined,
      ),
    ),
  iovalkey: (port, password) => ending(new Valkey({ host: HOST, port, ...secret(password) })),
  '@redis/client': (port, password) => begun(createCoreClient({ ...nodeRedis(port), ...secret(password) })),
  'node-redis 5': (port, password) =>
    begun(nodeRedis5.createClient({ ...nodeRedis(port), ...secret(password) })),
  'node-redis': (port, password) =>
    begun(nodeRedis6.createClient({ ...nodeRedis(port), ...secret(password) })),
  'a pool of node-redis': (port, password) =>
    begun(nodeRedis6.createClientPool({ ...nodeRedis(port), ...secret(password) })),
  'node-redis in a cluster': (port, password) =>
    begun(nodeRedis6.createCluster({ rootNodes: [nodeRedis(port)], defaults: secret(password) })),
  'valkey-glide': async (port, password) =>
    glide(await GlideClient.createClient(glideOptions(port, password))),
  'valkey-glide in a cluster': async (port, password) =>
    glide(await GlideClusterClient.createClient(glideOptions(port, password))),
}

/** Declares the tests. */
export function describeUnreachable(clients: Readonly<Record<string, Start>>): void {
  describe.each(Object.entries(clients))('%s', (_name, start) => {
    let server: RedisServer
    beforeAll(async () => {
      server = await startRedis()
      await server.send('CONFIG', 'SET', 'requirepass', 'right')
    })
    afterAll(() => server.stop())

    async function told(port: number, password: string | undefined, reason: RegExp): Promise<void> {
      const onItsWay = await start(port, password)
      const holdfast = new Holdfast(onItsWay.client, { commandTimeout: 500 })
      const seen: string[] = []
      await eventually(
        async () => {
          const error: unknown = await holdfast
            .lock('a')
            .tryAcquire()
            .catch((thrown: unknown) => thrown)
          expect(error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
          seen.push(String(error))
          return reason.test(String(error))
        },
        `one of them says ${String(reason)}`,
      ).catch((error: unknown) => {
        throw new Error(seen.at(-1), { cause: error })
      })
      for (const message of seen) expect(message).toContain(`${HOST}:${String(port)}`)
      await holdfast.close()
      onItsWay.end()
    }

    it('says that nobody is there', async () => {
      await told(
        await freePort(),
        undefined,
        /refused.* \(nothing is listening there: check the host and port/i,
      )
    })

    it('says that whoever is there hangs up', async () => {
      const closing = createServer((socket) => socket.destroy())
      const port = await freePort()
      await new Promise<void>((resolve) => closing.listen(port, HOST, resolve))
      await told(port, undefined, /: .* \(the server closed the connection: /)
      closing.close()
    })

    it.each([
      ['wrong', 'wrong'],
      ['missing', undefined],
    ])('rejects without retrying if the password is %s', async (_what, password) => {
      const onItsWay = await start(server.port, password)
      onTestFinished(() => void onItsWay.end())
      // A call that is retried would outlast the test.
      await using holdfast = new Holdfast(onItsWay.client, { commandTimeout: 2_000 })
      for (let call = 0; call < 2; call++) {
        const acquiring = holdfast.lock('a').acquire({ waitTime: 600_000 })
        await expect(acquiring).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
        await expect(acquiring).rejects.toThrow(/(WRONGPASS|NOAUTH).* \(check user and password\)/)
      }
    })

    it('says that the password is wrong', async () => {
      await told(server.port, 'wrong', /(WRONGPASS|NOAUTH).* \(check user and password\)/)
    })
  })
}

function secret(password: string | undefined): { password?: string } {
  return password === undefined ? {} : { password }
}

function ending(client: { disconnect(): void }): OnItsWay {
  return {
    client,
    end: () => {
      client.disconnect()
    },
  }
}

function nodeRedis(port: number): { socket: { host: string; port: number } } {
  return { socket: { host: HOST, port } }
}

function begun(client: {
  on(event: 'error', listener: () => void): unknown
  connect(): Promise<unknown>
  readonly isOpen: boolean
  destroy(): unknown
}): OnItsWay {
  client.on('error', () => undefined)
  client.connect().catch(() => undefined)
  return { client, end: () => client.isOpen && client.destroy() }
}

function glideOptions(port: number, password: string | undefined) {
  const credentials = password === undefined ? {} : { credentials: { password } }
  return { addresses: [{ host: HOST, port }], lazyConnect: true, requestTimeout: 200, ...credentials }
}

function glide(client: { close(): void }): OnItsWay {
  return {
    client,
    end: () => {
      client.close()
    },
  }
}
