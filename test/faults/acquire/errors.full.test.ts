/** Errors from an acquire: unrelated data under the name, and failures that must not look like a busy lock. */
import { expect, test } from 'vitest'
import { Holdfast, WrongTypeError } from '../../../src/index.js'
import { eventually } from '../../support/eventually.js'
import { startRedis } from '../../support/server.js'
import { openScene, type Scene } from '../support/fixture.js'

const NAME = 'orders:42'

interface Data {
  readonly what: string
  readonly write: readonly string[]
  readonly read: readonly string[]
}

const STRING: Data = { what: 'a string', write: ['SET', NAME, 'a value'], read: ['GET', NAME] }
const HASH: Data = {
  what: 'an unrelated hash',
  write: ['HSET', NAME, 'name', 'Ada', 'city', 'London'],
  read: ['HGETALL', NAME],
}
const LIST: Data = { what: 'a list', write: ['RPUSH', NAME, 'a', 'b'], read: ['LRANGE', NAME, '0', '-1'] }

test.each([
  { family: 'lock', ...STRING },
  { family: 'lock', ...HASH },
  { family: 'lock', ...LIST },
  { family: 'mutex', ...HASH },
  { family: 'mutex', ...LIST },
] as const)(
  'fault 39: a $family whose key holds $what rejects with WrongTypeError and leaves the key unchanged',
  async ({ family, write, read }) => {
    await using scene = await openScene()
    await scene.command(...write)
    const before = await scene.command('DUMP', NAME)
    const object = scene.holdfast()[family](NAME)
    for (const call of [
      () => object.acquire(),
      () => object.tryAcquire({ waitTime: 1_000 }),
      () => object.using(() => undefined),
      () => object.isLocked(),
      () => object.forceRelease(),
    ]) {
      const error: unknown = await call().then(
        () => undefined,
        (reason: unknown) => reason,
      )
      expect(error).toBeInstanceOf(WrongTypeError)
      expect(error).toMatchObject({ code: 'HOLDFAST_WRONG_TYPE', key: NAME, lock: NAME })
    }
    expect(await scene.command(...read)).not.toEqual([])
    expect(await scene.command('DUMP', NAME)).toEqual(before)
    expect(await scene.command('PTTL', NAME)).toBe(-1)
  },
)

test('fault 39: a lock and a mutex with the same name reject each other with WrongTypeError', async () => {
  await using scene = await openScene()
  const holdfast = scene.holdfast()
  const lease = await holdfast.lock(NAME).acquire()
  await expect(holdfast.mutex(NAME).acquire()).rejects.toThrow(WrongTypeError)
  expect(await lease.release()).toBe('released')
  const plain = await holdfast.mutex(NAME).acquire()
  await expect(holdfast.lock(NAME).acquire()).rejects.toThrow(WrongTypeError)
  expect(await plain.release()).toBe('released')
})

/** The expected properties of an error. */
interface Shape {
  readonly code: string
  readonly outcome?: string
  readonly cause?: RegExp
}

interface Trouble {
  readonly trouble: string
  readonly make: (scene: Scene) => unknown
  readonly undo?: (scene: Scene) => unknown
  readonly shape: Shape
}

const UNAVAILABLE = 'HOLDFAST_UNAVAILABLE'
const refused = (cause: RegExp): Shape => ({ code: UNAVAILABLE, outcome: 'not-applied', cause })
const SILENT: Shape = { code: UNAVAILABLE, outcome: 'unknown' }

/** The caller must be able to identify each situation from the error. */
const TROUBLES: readonly Trouble[] = [
  {
    trouble: 'a busy lock',
    make: (scene) => scene.command('HSET', NAME, '0a1b2c3d-0001-4000-8000-00000000e15e:7', 1),
    shape: { code: 'HOLDFAST_WAIT_TIMEOUT' },
  },
  {
    trouble: 'a frozen server',
    make: (scene) => scene.server.pause(),
    undo: (scene) => scene.server.resume(),
    shape: SILENT,
  },
  {
    trouble: 'a server with paused writes',
    make: (scene) => scene.command('CLIENT', 'PAUSE', 60_000, 'WRITE'),
    undo: (scene) => scene.command('CLIENT', 'UNPAUSE'),
    shape: SILENT,
  },
  {
    trouble: 'a killed server',
    make: (scene) => scene.server.kill(),
    shape: { code: UNAVAILABLE, outcome: 'not-applied' },
  },
  {
    trouble: 'a server that became a replica',
    make: (scene) => scene.command('REPLICAOF', '127.0.0.1', 1),
    shape: refused(/READONLY/),
  },
  {
    trouble: 'a server that is out of memory',
    make: async (scene) => {
      await scene.command('SET', 'ballast', 'x'.repeat(2_000_000))
      await scene.command('CONFIG', 'SET', 'maxmemory', '1mb')
    },
    shape: refused(/OOM/),
  },
  {
    trouble: 'a server that is kept busy by a script',
    make: async (scene) => {
      await scene.command('CONFIG', 'SET', 'busy-reply-threshold', 10)
      const looping = scene.server.send('EVAL', 'while true do end', 0)
      looping.catch(() => undefined)
      await expect.poll(() => scene.command('PING').catch(String), { timeout: 10_000 }).toMatch(/BUSY/)
    },
    undo: (scene) => scene.command('SCRIPT', 'KILL'),
    shape: refused(/BUSY/),
  },
  {
    trouble: 'a user without permission to run scripts',
    make: (scene) => scene.command('ACL', 'SETUSER', 'default', '-evalsha', '-eval'),
    shape: refused(/NOPERM/),
  },
  {
    trouble: 'a user without permission for the key',
    make: (scene) => scene.command('ACL', 'SETUSER', 'default', 'resetkeys', '~others:*'),
    shape: { code: UNAVAILABLE, cause: /NOPERM/ },
  },
  {
    trouble: 'unrelated data under the name',
    make: (scene) => scene.command('SET', NAME, 'a value'),
    shape: { code: 'HOLDFAST_WRONG_TYPE' },
  },
]

test.each(TROUBLES)(
  'fault 40: acquire() rejects with a specific error for $trouble',
  async ({ make, undo, shape }) => {
    await using scene = await openScene()
    const holdfast = scene.holdfast({ commandTimeout: 300, subscriber: 'off' })
    expect(await holdfast.lock('warm').tryAcquire()).not.toBeNull()
    await make(scene)
    try {
      const error: unknown = await holdfast
        .lock(NAME)
        .acquire({ waitTime: 0 })
        .then(
          () => undefined,
          (reason: unknown) => reason,
        )
      const { cause, ...rest } = shape
      expect(error).toMatchObject({ ...rest, lock: NAME })
      if (cause !== undefined) expect(String((error as Error).cause)).toMatch(cause)
    } finally {
      await undo?.(scene)
    }
  },
)

test('fault 40: acquire() reports the previous server error if waitTime interrupts the last attempt', async () => {
  await using scene = await openScene()
  const proxy = await scene.proxy()
  const holdfast = scene.holdfast({ subscriber: 'off' }, scene.ioredis({ port: proxy.port }))
  expect(await holdfast.lock('warm').tryAcquire()).not.toBeNull()
  await scene.command('REPLICAOF', '127.0.0.1', 1)
  const before = proxy.count('EVALSHA')
  const acquiring = holdfast.lock(NAME).acquire({ waitTime: 1_000 })
  const refused = expect(acquiring).rejects.toMatchObject({
    code: UNAVAILABLE,
    message: expect.stringMatching(/No answer in time.*; before that: .*READONLY/) as string,
    cause: expect.objectContaining({ message: expect.stringMatching(/READONLY/) as string }) as Error,
  })
  await eventually(() => proxy.count('EVALSHA') > before + 1, 'a second attempt after the first was refused')
  proxy.holdReplies('EVALSHA')
  await refused
})

test('fault 40: tryAcquire() rejects with the abort reason when aborted, and with HOLDFAST_CLOSED after close()', async () => {
  await using server = await startRedis()
  const holdfast = await Holdfast.connect(server.url)
  const reason = new Error('enough')
  await expect(holdfast.lock(NAME).tryAcquire({ signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
  await holdfast.close()
  await expect(holdfast.lock(NAME).tryAcquire()).rejects.toMatchObject({ code: 'HOLDFAST_CLOSED' })
})

test('fault 40: tryAcquire() on a closed client rejects as unavailable and not applied', async () => {
  await using scene = await openScene()
  const client = scene.ioredis()
  const holdfast = scene.holdfast({}, client)
  client.disconnect()
  await expect(holdfast.lock(NAME).tryAcquire()).rejects.toMatchObject({
    code: UNAVAILABLE,
    outcome: 'not-applied',
    message: expect.stringMatching(/closed/) as string,
  })
})
