/** Faults of groups E and K where Sentinels name the primary. */
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Redis } from 'ioredis'
import { Redis as Redis5 } from 'ioredis5'
import { Holdfast, LeaseLostError } from '../../../src/index.js'
import type { Endpoint } from '../../contract/topologies.js'
import { eventually } from '../../support/eventually.js'
import { startProxy } from '../../support/proxy.js'
import { PRIMARY_NAME, startWatched, type Watched } from '../../support/sentinel.js'
import { Crowd, LIBRARIES } from '../support/clients.js'

const LONG = 120_000
const HOST = '127.0.0.1'

let servers: Watched
beforeAll(async () => {
  servers = await startWatched()
}, LONG)
afterAll(() => servers[Symbol.asyncDispose]())

function entry(): Endpoint {
  return { kind: 'sentinel', ports: servers.sentinels.map(({ port }) => port), name: PRIMARY_NAME }
}

test.each(LIBRARIES)(
  'fault 62: over %s, locking goes on after a planned switch, whatever link is left to the old primary',
  async (library) => {
    await using crowd = new Crowd()
    const holdfast = await crowd.join(library, entry(), { lockWatchdogTimeout: 20_000 })
    const lease = await holdfast.lock(`kept ${library}`).acquire()
    const before = await servers.primary()
    let switching = true
    const work = async (name: string): Promise<void> => {
      while (switching) {
        try {
          await holdfast.lock(name).using({ waitTime: 60_000 }, () => undefined)
        } catch (error) {
          // What the old primary granted last has not reached the new one.
          if (!(error instanceof LeaseLostError)) throw error
        }
      }
    }
    const lanes = Promise.all([work(`a ${library}`), work(`b ${library}`)])
    const after = await servers.failover()
    expect(after).not.toBe(before)
    switching = false
    await lanes
    await holdfast.lock(`new ${library}`).using({ waitTime: 60_000 }, async (inside) => {
      expect(await after.send('HKEYS', `new ${library}`)).toEqual([inside.owner])
    })
    expect(lease.held).toBe(true)
    expect(await lease.release()).toBe('released')
    expect(await after.send('EXISTS', `kept ${library}`)).toBe(0)
  },
  LONG,
)

test.each(LIBRARIES)(
  'fault 62: over %s, a free lock is had while an old primary that was silent still believes to be one',
  async (library) => {
    await using crowd = new Crowd()
    const holdfast = await crowd.join(library, entry())
    await holdfast.lock(`warm ${library}`).using(() => undefined)
    const old = await servers.primary()
    old.pause()
    try {
      await servers.replaced(old)
    } finally {
      old.resume()
    }
    await holdfast.lock(`free ${library}`).using({ waitTime: 60_000 }, () => undefined)
    // The Sentinels demote it some 10 s later, and until then its links stay open.
    expect(await old.send('ROLE')).toContain('master')
    await servers.follows(old)
  },
  LONG,
)

// From 6.1 on it goes on by itself.
test(
  'fault 63: locking goes on when a client that its library has ended in a switch is connected again',
  async () => {
    const [sentinel] = servers.sentinels
    using proxy = await startProxy({ port: sentinel?.port ?? 0 })
    const client = new Redis5({
      ...{ sentinels: [{ host: HOST, port: proxy.port }], updateSentinels: false, name: PRIMARY_NAME },
      ...{ failoverDetector: true, retryStrategy: () => 50 },
    })
    client.on('error', () => undefined)
    const holdfast = new Holdfast(client)
    await holdfast.lock('before').using(() => undefined)
    await eventually(() => proxy.count('SUBSCRIBE') > 0, 'the detector is listening')
    // While it asks where the primary is, the client hears of the switch, and takes its own attempt for closed.
    const asked = proxy.holdReplies(/get-master-addr-by-name/i)
    const primary = await servers.primary()
    await primary.send('CLIENT', 'KILL', 'ID', await client.client('ID'))
    await asked.caught()
    await servers.failover()
    asked.release()
    await eventually(() => client.status === 'end', 'ioredis giving up')
    await expect(holdfast.lock('after').acquire()).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE' })
    await client.connect()
    await holdfast.lock('after').using({ waitTime: 60_000 }, () => undefined)
    await holdfast.close()
    client.disconnect()
  },
  LONG,
)

test(
  'fault 108: no lock lands in another database when the primary dies under its commands',
  async () => {
    await (await servers.primary()).send('FLUSHALL')
    const sentinels = servers.sentinels.map(({ port }) => ({ host: HOST, port }))
    const client = new Redis({ sentinels, name: PRIMARY_NAME, db: 1 })
    client.on('error', () => undefined)
    const holdfast = new Holdfast(client)
    let going = true
    let done = 0
    const work = async (name: string): Promise<void> => {
      while (going)
        await holdfast.lock(name).using({ waitTime: 60_000 }, () => {
          done += 1
        })
    }
    const lanes = ['one', 'two', 'three', 'four'].map((name) => work(name))
    try {
      await eventually(() => done > 20, 'work under locks')
      const before = await servers.primary()
      await before.kill()
      const after = await servers.replaced(before)
      const doneBefore = done
      await eventually(() => done > doneBefore + 20, 'work under locks, again', LONG)
      expect(await after.send('INFO', 'keyspace')).not.toMatch(/db0:/)
      await before.start()
      await servers.follows(before)
    } finally {
      going = false
      await Promise.all(lanes)
      await holdfast.close()
      client.disconnect()
    }
  },
  LONG,
)
