/** Key and channel names match Redisson's, whatever characters the lock name contains. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import {
  fencingTokenKey,
  lockChannel,
  lockTombstoneKey,
  mutexChannel,
  mutexTombstoneKey,
} from '../../../../src/stores/redis/names.ts'
import * as scripts from '../../../../src/stores/redis/scripts.ts'
import { PeerLock } from '../../../compat/imitation/lock.ts'
import { hash, ScriptFixture, text } from './fixture.ts'
import { OTHER, OWNER, UNRESERVED } from './arguments.ts'

let fixture: ScriptFixture

beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
afterAll(() => fixture[Symbol.asyncDispose]())
beforeEach(() => fixture.clear())

/** Each lock name, and the form in which derived keys and channels embed it. */
const NAMES: readonly (readonly [name: string, inside: string])[] = [
  ['n', '{n}'],
  ['{a}b', '{a}b'],
  ['a{b}c{d}', 'a{b}c{d}'],
  ['orders:42:items', '{orders:42:items}'],
  ['two words  and\ttab', '{two words  and\ttab}'],
  ['schlüssel-鍵-🔒', '{schlüssel-鍵-🔒}'],
  ['.*[a-z]+(x|y)?^$\\d%d%', '{.*[a-z]+(x|y)?^$\\d%d%}'],
  ['line\r\nbreak"\'`', '{line\r\nbreak"\'`}'],
  ['my{lock', 'my{lock'],
  ['my}lock', '{my}lock}'],
  ['-1', '{-1}'],
]

describe.each(NAMES)('with the lock name %j', (name, inside) => {
  const lock = {
    tombstone: lockTombstoneKey(name, OWNER),
    channel: lockChannel(name),
    publish: 'PUBLISH',
  }

  test("derived key and channel names follow Redisson's format", () => {
    expect(lockChannel(name)).toBe(`redisson_lock__channel:${inside}`)
    expect(lockTombstoneKey(name, OWNER)).toBe(`redisson_unlock_latch:${inside}:${OWNER}`)
    const peer = new PeerLock(fixture.raw, name, OTHER)
    expect([peer.channel, peer.latch(OWNER)]).toEqual([lock.channel, lock.tombstone])
    expect(fencingTokenKey(name)).toBe(`redisson_lock_token:${inside}`)
    expect(mutexChannel(name)).toBe(`holdfast_mutex__channel:${inside}`)
    expect(mutexTombstoneKey(name, OWNER)).toBe(`holdfast_mutex_tombstone:${inside}:${OWNER}`)
  })

  test("a lock excludes a Redisson client until the release, which publishes on Redisson's channel", async () => {
    const args = { lock: name, tombstone: lock.tombstone, owner: OWNER, count: 1, leaseMs: 30_000 }
    const taken = await fixture.run(scripts.lockAcquire, { ...UNRESERVED, ...args })
    expect(taken.keys).toEqual({ [name]: hash({ [OWNER]: '1' }, 30_000) })
    const peer = new PeerLock(fixture.raw, name, OTHER)
    expect(await peer.tryAcquire()).toBeGreaterThan(0)
    const released = await fixture.run(scripts.lockRelease, {
      lock: name,
      owner: OWNER,
      keepMs: 0,
      ttlRange: '',
      tombstoneMs: 60_000,
      ...lock,
    })
    expect(released).toEqual({
      reply: { outcome: 'released' },
      keys: { [lock.tombstone]: text('1', 60_000) },
      messages: [{ channel: peer.channel, payload: '0' }],
    })
    expect(await peer.tryAcquire()).toBeUndefined()
  })

  test("the `inspect` script reports a Redisson holder, and Redisson's unlock publishes on the channel that Holdfast uses", async () => {
    const peer = new PeerLock(fixture.raw, name, OTHER)
    await peer.tryAcquire(20_000)
    const seen = await fixture.run(scripts.lockInspect, { lock: name })
    expect(seen.reply).toMatchObject({ outcome: 'held', holders: [OTHER, '1'] })
    const { messages } = await fixture.act(() => peer.unlock('a1b2'))
    expect(messages).toEqual([{ channel: lockChannel(name), payload: '0' }])
  })

  test('a mutex can be acquired and released', async () => {
    const names = { mutex: name, tombstone: mutexTombstoneKey(name, OWNER), owner: OWNER }
    const taken = await fixture.run(scripts.mutexAcquire, { ...UNRESERVED, ...names, leaseMs: 30_000 })
    expect(taken.keys).toEqual({ [name]: text(OWNER, 30_000) })
    const to = { channel: mutexChannel(name), publish: 'PUBLISH' }
    const released = await fixture.run(scripts.mutexRelease, { ...names, ...to, keepMs: 0, tombstoneMs: 0 })
    expect(released).toEqual({
      reply: { outcome: 'released' },
      keys: {},
      messages: [{ channel: `holdfast_mutex__channel:${inside}`, payload: '0' }],
    })
  })
})

describe('the lock scripts', () => {
  test.each(['mode', '', 'x', 'ünïcödé:1', 'with space:2', '%d+:3', 'a:b:c:4'])(
    'compare the owner %j literally, not as a pattern',
    async (owner) => {
      const lock = { lock: 'n', tombstone: lockTombstoneKey('n', owner), owner, leaseMs: 30_000 }
      const taken = await fixture.run(scripts.lockAcquire, { ...UNRESERVED, ...lock, count: 1 })
      expect(taken.keys).toEqual({ n: hash({ [owner]: '1' }, 30_000) })
      const other = { ...lock, owner: OTHER, tombstone: lockTombstoneKey('n', OTHER), count: 1 }
      expect((await fixture.run(scripts.lockAcquire, { ...UNRESERVED, ...other })).reply.outcome).not.toBe(
        'granted',
      )
      const to = { channel: lockChannel('n'), publish: 'PUBLISH', keepMs: 0, ttlRange: '', tombstoneMs: 0 }
      const step = await fixture.run(scripts.lockRelease, { ...lock, ...to })
      expect(step.reply).toEqual({ outcome: 'released' })
      expect(step.keys).toEqual({})
    },
  )
})
