/** The keys, TTLs and messages that the multi-lock scripts leave, for every declared outcome. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import * as scripts from '../../../../src/stores/redis/scripts.js'
import { hash, Stage } from './fixture.js'
import { OTHER, OWNER, dead, locks } from './arguments.js'

const NAMES = ['orders:1', 'orders:2', '{t1}:orders'] as const
const DEAD = [
  `redisson_unlock_latch:{orders:1}:${OWNER}`,
  `redisson_unlock_latch:{orders:2}:${OWNER}`,
  `redisson_unlock_latch:{t1}:orders:${OWNER}`,
] as const
const CHANNELS = [
  'redisson_lock__channel:{orders:1}',
  'redisson_lock__channel:{orders:2}',
  'redisson_lock__channel:{t1}:orders',
] as const
const keys = [...NAMES, ...DEAD]
const RESERVATIONS = DEAD.map((tombstone) => tombstone.replace(OWNER, 'reservation'))
const taking = { keys: [...keys, ...RESERVATIONS], owner: OWNER, leaseMs: 30_000, waitedMs: 0 }
const freeing = { keys, owner: OWNER, tombstoneMs: 0, publish: 'PUBLISH', channels: CHANNELS }
const ours = hash({ [OWNER]: '1' }, 30_000)

let stage: Stage

beforeAll(async () => {
  stage = await Stage.open()
})
afterAll(() => stage[Symbol.asyncDispose]())
beforeEach(() => stage.clear())

describe('the multi/acquire script', () => {
  test('writes a hash with the owner, hold count 1 and the lease for each lock, and publishes nothing', async () => {
    expect(await stage.run(scripts.multiAcquire, taking)).toEqual({
      reply: { outcome: 'granted' },
      keys: Object.fromEntries(NAMES.map((name) => [name, ours])),
      messages: [],
    })
  })

  test('keeps the hold counts and only ever extends the TTLs when repeated', async () => {
    await stage.run(scripts.multiAcquire, taking)
    const again = await stage.run(scripts.multiAcquire, { ...taking, leaseMs: 60_000 })
    expect(again.keys).toEqual(
      Object.fromEntries(NAMES.map((name) => [name, hash({ [OWNER]: '1' }, 60_000)])),
    )
    const shorter = await stage.run(scripts.multiAcquire, { ...taking, leaseMs: 10_000 })
    expect(shorter.keys).toEqual(again.keys)
    expect(shorter.reply).toEqual({ outcome: 'granted' })
  })

  test("acquires no lock if one is busy, and returns that lock's index", async () => {
    await stage.run(scripts.lockAcquire, locks.acquire({ lock: NAMES[1], owner: OTHER }))
    const step = await stage.run(scripts.multiAcquire, taking)
    expect(step.reply).toMatchObject({ outcome: 'busy', index: 1, holder: OTHER })
    expect(step.keys).toEqual({ [NAMES[1]]: hash({ [OTHER]: '1' }, 30_000) })
  })

  test('acquires no lock if the owner has a tombstone for one of them', async () => {
    await stage.run(scripts.lockRelease, locks.release({ lock: NAMES[0], tombstoneMs: 60_000 }))
    const step = await stage.run(scripts.multiAcquire, taking)
    expect(step.reply).toEqual({ outcome: 'dead', index: 0 })
    expect(step.keys).toEqual({ [DEAD[0]]: dead })
  })

  test('acquires no lock if one name holds unrelated data, and keeps that key', async () => {
    for (const command of [
      ['RPUSH', NAMES[2], 'theirs'],
      ['HSET', NAMES[2], 'colour', 'red'],
    ]) {
      await stage.clear()
      await stage.raw.command(...command)
      const step = await stage.run(scripts.multiAcquire, taking)
      expect(step.reply).toEqual({ outcome: 'foreign', index: 2 })
      expect(Object.keys(step.keys)).toEqual([NAMES[2]])
    }
  })
})

describe('the multi/release script', () => {
  test("frees all of the owner's locks and publishes once for each", async () => {
    await stage.run(scripts.multiAcquire, taking)
    expect(await stage.run(scripts.multiRelease, freeing)).toEqual({
      reply: { results: [1, 1, 1] },
      keys: {},
      messages: CHANNELS.map((channel) => ({ channel, payload: '0' })),
    })
  })

  test('continues past missing, taken and wrong-type keys, and publishes only for freed locks', async () => {
    await stage.run(scripts.lockAcquire, locks.acquire({ lock: NAMES[1] }))
    await stage.raw.command('RPUSH', NAMES[2], 'theirs')
    const step = await stage.run(scripts.multiRelease, freeing)
    expect(step.reply).toEqual({ results: [0, 1, -3] })
    expect(step.messages).toEqual([{ channel: CHANNELS[1], payload: '0' }])
    await stage.run(scripts.lockAcquire, locks.acquire({ lock: NAMES[0], owner: OTHER }))
    expect((await stage.run(scripts.multiRelease, freeing)).reply).toEqual({ results: [-1, 0, -3] })
  })

  test('fails as a whole while the server refuses writes, and succeeds on retry', async () => {
    await stage.run(scripts.multiAcquire, taking)
    await stage.raw.command('CONFIG', 'SET', 'min-replicas-to-write', 1)
    try {
      await expect(stage.run(scripts.multiRelease, freeing)).rejects.toThrow(/NOREPLICAS/)
    } finally {
      await stage.raw.command('CONFIG', 'SET', 'min-replicas-to-write', 0)
    }
    expect((await stage.run(scripts.multiRelease, freeing)).reply).toEqual({ results: [1, 1, 1] })
  })

  test('writes a tombstone for each lock if `tombstoneMs` is set', async () => {
    await stage.run(scripts.multiAcquire, taking)
    const step = await stage.run(scripts.multiRelease, { ...freeing, tombstoneMs: 60_000 })
    expect(step.keys).toEqual(Object.fromEntries(DEAD.map((key) => [key, dead])))
  })
})

test('the server/identify script returns the run ID and the replication ID, and writes nothing', async () => {
  const step = await stage.run(scripts.serverIdentify, { name: NAMES[0] })
  const id = expect.stringMatching(/^[0-9a-f]{40}$/) as string
  expect(step).toEqual({ reply: { outcome: 'known', runId: id, dataId: id }, keys: {}, messages: [] })
})
