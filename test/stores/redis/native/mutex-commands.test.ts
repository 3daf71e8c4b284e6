/** The mutex by the server's own compare-and-delete and compare-and-set: the same outcomes as by script. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { Mutex } from '../../../../src/index.js'
import { openScene, type Scene } from '../../../faults/support/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { findCompareAndDelete } from '../../../support/native-commands.js'

/** A mutex of a Holdfast that knows already that the commands are there. */
async function ready(scene: Scene, name: string, client?: object): Promise<Mutex> {
  const mutex = scene.holdfast({}, client).mutex(name)
  await eventually(async () => {
    await (await mutex.acquire()).release()
    return (await forms(scene)).deletes > 0
  }, 'the commands are used')
  await scene.forgetCalls()
  return mutex
}

async function forms(scene: Scene): Promise<{ deletes: number; sets: number; scripts: number }> {
  const calls = await scene.calls()
  const of = (...names: readonly string[]): number =>
    names.reduce((sum, name) => sum + (calls.get(name) ?? 0), 0)
  return { deletes: of('delifeq', 'delex'), sets: of('set'), scripts: of('evalsha', 'eval') }
}

test('a release is one command and its message, and no script', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  const heard: string[] = []
  const listener = scene.ioredis()
  listener.on('message', (channel, payload) => heard.push(`${channel} ${payload}`))
  await listener.subscribe('holdfast_mutex__channel:{m}')
  const lease = await mutex.acquire()
  await scene.forgetCalls()
  expect(await lease.release()).toBe('released')
  expect(await forms(scene)).toEqual({ deletes: 1, sets: 0, scripts: 0 })
  expect(await scene.command('EXISTS', 'm')).toBe(0)
  await eventually(() => heard.length > 0, 'the message')
  expect(heard).toEqual(['holdfast_mutex__channel:{m} 0'])
})

test('the rest of a minimum hold is set by one command', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  await scene.forgetCalls()
  expect(await lease.release()).toBe('released')
  expect(await forms(scene)).toEqual({ deletes: 0, sets: 1, scripts: 0 })
  expect(await scene.command('GET', 'm')).toBe(`${lease.owner}:0`)
  expect(await scene.command('PTTL', 'm')).toBeGreaterThan(50_000)
  expect(await mutex.tryAcquire()).toBeNull()
})

test('force takes it from the holder that was seen', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  await mutex.acquire()
  // The look before it is by script.
  await mutex.isLocked()
  await scene.forgetCalls()
  expect(await mutex.forceRelease()).toBe(true)
  expect(await forms(scene)).toEqual({ deletes: 1, sets: 0, scripts: 1 })
  expect(await scene.command('EXISTS', 'm')).toBe(0)
})

describe('what is not ours', () => {
  test.each([
    ['gone', 'stolen', async (scene: Scene) => scene.command('DEL', 'm')],
    ['somebody else’s', 'stolen', async (scene: Scene) => scene.command('SET', 'm', 'theirs')],
    [
      'of another type',
      'stolen',
      async (scene: Scene) => {
        await scene.command('DEL', 'm')
        await scene.command('RPUSH', 'm', 'theirs')
      },
    ],
  ])('%s is left alone, and the outcome is %s', async (_, outcome, happen) => {
    await using scene = await openScene()
    const mutex = await ready(scene, 'm')
    const lease = await mutex.acquire()
    await happen(scene)
    const before = await scene.command('DUMP', 'm')
    expect(await lease.release()).toBe(outcome)
    expect(await scene.command('DUMP', 'm')).toEqual(before)
  })
})

test('a key of another type does not end the use of the commands', async () => {
  await using scene = await openScene()
  const holdfast = scene.holdfast()
  const both = [holdfast.mutex('m'), holdfast.mutex('n')] as const
  await eventually(async () => {
    await (await both[0].acquire()).release()
    return (await forms(scene)).deletes > 0
  }, 'the commands are used')
  const [lease, other] = [await both[0].acquire(), await both[1].acquire()]
  await scene.command('DEL', 'm')
  await scene.command('RPUSH', 'm', 'theirs')
  expect(await lease.release()).toBe('stolen')
  await scene.forgetCalls()
  expect(await other.release()).toBe('released')
  expect(await forms(scene)).toEqual({ deletes: 1, sets: 0, scripts: 0 })
})

test('the rest of a minimum hold is not put over somebody else', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  await scene.command('SET', 'm', 'theirs')
  expect(await lease.release()).toBe('stolen')
  expect(await scene.command('GET', 'm')).toBe('theirs')
})

test('who may not use the commands gets the same by script, and is refused only once', async () => {
  await using scene = await openScene()
  const deleter = await findCompareAndDelete((...words) => scene.command(...words))
  await scene.command('ACL', 'SETUSER', 'narrow', 'on', 'nopass', '~*', '&*', '+@all', `-${String(deleter)}`)
  const client = scene.ioredis({ username: 'narrow', password: 'any' })
  const mutex = scene.holdfast({}, client).mutex('m')
  const denied = async (): Promise<number> => {
    const stats = String(await scene.command('INFO', 'commandstats'))
    return Number(/cmdstat_(?:delifeq|delex):.*rejected_calls=(\d+)/.exec(stats)?.[1] ?? 0)
  }
  await eventually(async () => {
    expect(await (await mutex.acquire()).release()).toBe('released')
    return (await denied()) > 0
  }, 'a refusal')
  for (let times = 0; times < 5; times++) expect(await (await mutex.acquire()).release()).toBe('released')
  expect(await denied()).toBe(1)
})

test('a reply that is lost costs nothing: it is released, and so it is told or not known', async () => {
  await using scene = await openScene()
  const proxy = await scene.proxy()
  const mutex = await ready(scene, 'm', scene.ioredis({ port: proxy.port }))
  const lease = await mutex.acquire()
  proxy.dropReply(/^(DELIFEQ|DELEX)/, 1)
  expect(['released', 'unknown']).toContain(await lease.release())
  await scene.untilGone('m')
  expect(await (await mutex.acquire()).release()).toBe('released')
})

test('a full server lets it go', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  const lease = await mutex.acquire({ minHold: 60_000 })
  const second = await scene.holdfast().mutex('n').acquire()
  await scene.command('CONFIG', 'SET', 'maxmemory', '1')
  expect(await lease.release()).toBe('released')
  expect(await scene.command('GET', 'm')).toBe(`${lease.owner}:0`)
  expect(await second.release()).toBe('released')
})

test('waiters of other processes are woken', async () => {
  await using scene = await openScene()
  const mutex = await ready(scene, 'm')
  const other = scene.holdfast()
  const lease = await mutex.acquire()
  const woken = scene.hear('holdfast:wakeup')
  const waiting = other.mutex('m').acquire({ waitTime: 20_000, pollInterval: 15_000 })
  await eventually(
    async () =>
      (await scene.command('PUBSUB', 'NUMSUB', 'holdfast_mutex__channel:{m}'))?.toString().endsWith(',1') ===
      true,
    'it listens',
  )
  // The look after that is over, too.
  await eventually(() => woken.length > 0, 'it looks again')
  await sleep(50)
  await lease.release()
  expect((await waiting).held).toBe(true)
  expect(woken.map(({ cause }) => cause)).toContain('message')
})
