/** Connecting by address to a server that is not there yet, and to one that refuses. */
import { describe, expect, it } from 'vitest'
import { connectTo } from '../../../../src/stores/redis/clients/connect.js'
import { eventually } from '../../../support/eventually.js'
import '../../../support/glide.js'
import { startProxy } from '../../../support/proxy.js'
import { startRedis } from '../../../support/server.js'

/** Much longer than a test may take. */
const LONG = 3_600_000

function only(library: string) {
  return async (name: string): Promise<unknown> =>
    name === library ? ((await import(library)) as unknown) : undefined
}

describe.each(['ioredis', 'redis', '@valkey/valkey-glide', 'iovalkey', '@redis/client'])(
  'by address, over %s',
  (library) => {
    it('waits for a server that comes later', async () => {
      await using server = await startRedis()
      const proxy = await startProxy({ port: server.port })
      proxy.refuse()
      let settled = false
      const connecting = connectTo(`redis://127.0.0.1:${String(proxy.port)}`, LONG, only(library))
      connecting.then(
        () => (settled = true),
        () => (settled = true),
      )
      // Longer than the first attempt takes, to which nobody listens.
      await new Promise((resolve) => setTimeout(resolve, 200))
      expect(settled).toBe(false)
      await proxy.accept()
      const own = await connecting
      await own.close()
      await eventually(() => proxy.connections === 0, 'closed')
      proxy.close()
    })

    it('ends at once if the server refuses who comes', async () => {
      await using server = await startRedis()
      await server.send('CONFIG', 'SET', 'requirepass', 'right')
      const url = `redis://:wrong@127.0.0.1:${String(server.port)}`
      await expect(connectTo(url, LONG, only(library))).rejects.toThrow(/WRONGPASS/)
    })
  },
)

it('says of a library that cannot be loaded that it is that, and no server', async () => {
  const broken = (): Promise<never> =>
    Promise.reject(new Error('Dynamic require of "events" is not supported'))
  const connecting = connectTo('redis://127.0.0.1:1', LONG, broken)
  await expect(connecting).rejects.toThrow(/found the package 'ioredis', but cannot load it: Dynamic require/)
  await expect(connecting).rejects.toBeInstanceOf(TypeError)
})
