/** The key of a lock's queue under ACL rules, when it is damaged, and on a server that is out of memory. */
import { Redis } from 'ioredis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { newDelivery } from '../../../../src/engine/engine.js'
import type { QueueUpdate } from '../../../../src/engine/operations.js'
import { Holdfast } from '../../../../src/index.js'
import { queueKey } from '../../../../src/stores/redis/names.js'
import { engineOf } from '../../../contract/latency-environment.js'
import { simulateRedis, startForSuite } from '../../../contract/servers.js'
import { rulesFor } from '../../../support/acl-page.js'
import { eventually } from '../../../support/eventually.js'
import { expectServedInOrder, queueInKey, queueUp } from '../../../support/fleet.js'
import { startRedis } from '../../../support/server.js'

const NAME = 'app:orders'
const TYPES = [
  ['lock', 'lock'],
  ['fencedLock', 'lock'],
  ['mutex', 'mutex'],
] as const

const server = startForSuite(startRedis)
simulateRedis(() => ({ primaries: [server()] }))

function open(login: { readonly username?: string; readonly password?: string } = {}): Holdfast {
  const client = new Redis({ host: '127.0.0.1', port: server().port, ...login })
  const holdfast = new Holdfast(client, { identity: false })
  onTestFinished(async () => {
    await holdfast.close({ drain: 0 })
    client.disconnect()
  })
  return holdfast
}

test.for(['lock', 'mutex'] as const)('the %s names "a" and "{a}" have different queues', (family) => {
  expect(queueKey(family, '{a}')).not.toBe(queueKey(family, 'a'))
})

describe.each(TYPES)('the queue of a %s', (type, family) => {
  const key = queueKey(family, NAME)
  const readQueue = () => queueInKey(server(), family, NAME)
  const store = (text: string) =>
    family === 'lock' ? server().send('HSET', key, 'waiters', text) : server().send('SET', key, text)
  const update = (holdfast: Holdfast, action: QueueUpdate['action'], waiter: string) =>
    engineOf(holdfast).execute(
      { op: 'queue.update', family, name: NAME, waiter, action, waitedMs: 0 },
      newDelivery(),
    )

  test('serves in order under the documented ACL rules', async () => {
    await server().send('ACL', 'SETUSER', type, 'on', '>secret', ...rulesFor(type))
    const fleet = [0, 1, 2, 3].map(() => open({ username: type, password: 'secret' }))
    await expectServedInOrder(
      fleet.map((holdfast) => holdfast[type](NAME)),
      readQueue,
    )
    // Other entries come from the optional lookup of the holder's process.
    const denied = (await server().send('ACL', 'LOG', '128')) as string[][]
    expect(denied.filter((entry) => entry.includes('lua') || entry.includes('channel'))).toEqual([])
  })

  test('is not listed by locks(), and adds no finding of the doctor', async () => {
    const [one, other] = [open(), open()]
    const findings = async () => (await one.doctor()).findings.map(({ code }) => code)
    const before = await findings()
    const { serve } = await queueUp([one[type](NAME), other[type](NAME)], readQueue)
    const listed = []
    for await (const { name } of one.locks()) listed.push(name)
    expect(listed).toEqual([NAME])
    expect(await findings()).toEqual(before)
    await serve()
  })

  const DAMAGE: Readonly<Record<string, () => Promise<unknown>>> = {
    'a key of another type': () => server().send('RPUSH', key, 'a:1'),
    'arbitrary text': () => store('%s ü :: a: :1'),
    'a megabyte of digits': () => store('1'.repeat(1_000_000)),
    'a first waiter that never expires': () => store('dead:0'),
    'huge numbers': () => store(`dead:${'9'.repeat(30)} beef:${'9'.repeat(400)}`),
  }

  test.each(Object.keys(DAMAGE))('is repaired after %s, and the lock is granted', async (what) => {
    const holdfast = open()
    await DAMAGE[what]?.()
    await holdfast[type](NAME).using({ waitTime: 600_000 }, () => undefined)

    await server().send('DEL', key)
    await DAMAGE[what]?.()
    expect(await update(holdfast, 'join', '1')).toMatchObject({ outcome: 'joined' })
    expect(await server().send('PTTL', key)).toBeGreaterThan(0)
    await update(holdfast, 'skip', '1')
    expect(await server().send('EXISTS', key)).toBe(0)
  })

  test('can be joined and left while the server is out of memory', async () => {
    const [holder, waiter] = [open(), open()]
    const lease = await holder[type](NAME).acquire()
    await server().send('CONFIG', 'SET', 'maxmemory', 1)
    try {
      const waiting = waiter[type](NAME).acquire({ waitTime: 5_000 }).catch(String)
      await eventually(async () => (await readQueue())?.length === 1, 'the waiter is queued')
      expect(await lease.release()).toBe('released')
      expect(await waiting).toMatch(/OOM|out of memory/)
      await eventually(async () => (await readQueue()) === undefined, 'the waiter has left')
    } finally {
      await server().send('CONFIG', 'SET', 'maxmemory', 0)
    }
  })
})
