/** A node-redis pool does not expose its address, but its clients do. */
import { createClientPool as createPool6 } from 'redis'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Holdfast } from '../../../../src/index.js'
import { nodeRedis5 } from '../../../support/node-redis-5.js'
import { startRedis, type RedisServer } from '../../../support/server.js'

const VERSIONS = [
  ['5', nodeRedis5.createClientPool],
  ['6', createPool6],
] as const

describe.each(VERSIONS)('over a node-redis %s pool whose user may not run INFO', (_, createPool) => {
  let server: RedisServer
  beforeAll(async () => {
    const rules = ['on', 'nopass', '~job*', '~*{job*', '&*', '+@all', '-info']
    server = await startRedis({ args: ['--user', 'default', ...rules] })
  })
  afterAll(() => server.stop())

  async function newHoldfast(): Promise<Holdfast> {
    const pool = createPool({ url: server.url })
    await pool.connect()
    const holdfast = new Holdfast(pool)
    onTestFinished(async () => {
      await holdfast.close()
      pool.destroy()
    })
    return holdfast
  }

  test('a multi-lock that lists one lock through two instances is released without a loss', async () => {
    const [one, two] = [await newHoldfast(), await newHoldfast()]
    const lease = await one.multiLock([one.lock('job:multi'), two.lock('job:multi')]).acquire()
    expect(await lease.release()).toBe('released')
  })

  test('a red lock whose members are all on one server is released without a loss', async () => {
    const [one, two, three] = [await newHoldfast(), await newHoldfast(), await newHoldfast()]
    const lease = await one.redLock('job:red', [one, two, three]).acquire()
    expect(await lease.release()).toBe('released')
  })

  test('an error names the server', async () => {
    const holdfast = await newHoldfast()
    await expect(holdfast.lock('forbidden').acquire()).rejects.toThrow(`(127.0.0.1:${server.port})`)
  })
})
