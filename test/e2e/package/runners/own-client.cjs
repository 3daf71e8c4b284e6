// A user's tests that pass their own Redis client. `timers` is the object `jest` or `vi`.
const { URL } = require('node:url')

async function openNodeRedis({ createClient }, url) {
  const client = await createClient({ url }).connect()
  return { client, close: () => client.destroy() }
}

const OPENERS = {
  redis: openNodeRedis,
  '@redis/client': openNodeRedis,
  iovalkey: async ({ Redis }, url) => {
    const client = new Redis(url)
    return { client, close: () => client.disconnect() }
  },
  '@valkey/valkey-glide': async ({ GlideClient }, url) => {
    const { hostname: host, port } = new URL(url)
    const addresses = [{ host, port: Number(port) }]
    const client = await GlideClient.createClient({ addresses, requestTimeout: 30_000 })
    return { client, close: () => client.close() }
  },
}

module.exports = ({ test, expect, afterEach, timers, selfAdvancing, createHoldfast }, { library, url }) => {
  afterEach(() => {
    timers.useRealTimers()
  })

  for (const mode of ['real', 'fake'])
    test(`locks with ${mode} timers`, async () => {
      if (mode === 'fake') timers.useFakeTimers(selfAdvancing)
      const { client, close } = await OPENERS[library](require(library), url)
      const holdfast = createHoldfast(client, { commandTimeout: 30_000 })
      expect(await holdfast.lock('a').using((lease) => lease.held)).toBe(true)
      await holdfast.close()
      close()
    })
}
