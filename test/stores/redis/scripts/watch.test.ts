/** The watch scripts, run against real values of every type. */
import { createHash } from 'node:crypto'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import {
  watchSnapshot,
  watchWriteCheckpoints,
  watchReadCheckpoints,
  watchScan,
} from '../../../../src/stores/redis/scripts.ts'
import { ScriptFixture } from './fixture.ts'

const BUDGET_BYTES = 262_144
let fixture: ScriptFixture
beforeAll(async () => {
  fixture = await ScriptFixture.open()
})
beforeEach(() => fixture.clear())
afterAll(() => fixture[Symbol.asyncDispose]())

interface KeySnapshot {
  readonly type: string | undefined
  readonly fingerprint: string | undefined
  readonly exact: boolean
  readonly ttl: number
}

async function snapshot(
  keys: readonly string[],
  exactBytes = 65_536,
  budgetBytes = BUDGET_BYTES,
): Promise<KeySnapshot[]> {
  const { keys: names, args } = watchSnapshot.encode({
    keys,
    exactBytes,
    wholeBytes: 0,
    budgetBytes,
    memos: [],
  })
  const reply = await fixture.raw.command(
    'EVAL',
    watchSnapshot.script.source,
    names.length,
    ...names,
    ...args,
  )
  const { values } = watchSnapshot.decode(reply as string[])
  return values.flatMap((type, i) =>
    i % 6 === 0
      ? [{ type, fingerprint: values[i + 1], exact: values[i + 2] === '1', ttl: Number(values[i + 3]) }]
      : [],
  )
}

/** For each type, commands that create a value, change it, and restore it. */
const TYPES: Readonly<Record<string, readonly (readonly string[])[]>> = {
  string: [
    ['SET', 'k', 'one'],
    ['APPEND', 'k', '!'],
    ['SET', 'k', 'one'],
  ],
  'number as string': [
    ['SET', 'k', '7'],
    ['INCR', 'k'],
    ['DECR', 'k'],
  ],
  bitmap: [
    ['SETBIT', 'k', '7', '1'],
    ['SETBIT', 'k', '6', '1'],
    ['SETBIT', 'k', '6', '0'],
  ],
  list: [
    ['RPUSH', 'k', 'a', 'b', 'c'],
    ['LSET', 'k', '1', 'x'],
    ['LSET', 'k', '1', 'b'],
  ],
  set: [
    ['SADD', 'k', 'a', 'b'],
    ['SREM', 'k', 'a'],
    ['DEL', 'k'],
    ['SADD', 'k', 'a', 'b'],
  ],
  zset: [
    ['ZADD', 'k', '1', 'a', '2', 'b'],
    ['ZINCRBY', 'k', '1', 'a'],
    ['DEL', 'k'],
    ['ZADD', 'k', '1', 'a', '2', 'b'],
  ],
  hash: [
    ['HSET', 'k', 'a', '1', 'b', '2'],
    ['HSET', 'k', 'b', '3'],
    ['HSET', 'k', 'b', '2'],
  ],
}

describe('the watch snapshot script', () => {
  test.each(Object.entries(TYPES))(
    'changes the fingerprint when a %s changes, and returns the old fingerprint once the value is restored',
    async (_type, steps) => {
      const fingerprints: (string | undefined)[] = []
      for (const command of steps) {
        await fixture.raw.command(...command)
        const [seen] = await snapshot(['k'])
        expect(seen?.exact).toBe(true)
        expect((await snapshot(['k']))[0]?.fingerprint).toBe(seen?.fingerprint)
        fingerprints.push(seen?.fingerprint)
      }
      expect(fingerprints[1]).not.toBe(fingerprints[0])
      expect(fingerprints.at(-1)).toBe(fingerprints[0])
    },
  )

  test('reports the TTL separately from the fingerprint, and a missing key as type `none`', async () => {
    await fixture.raw.command('SET', 'k', 'one')
    await fixture.raw.command('SET', 'l', 'one', 'PX', '90000')
    const [k, l, none] = await snapshot(['k', 'l', 'm'])
    expect(k).toMatchObject({ type: 'string', ttl: -1 })
    expect(l?.fingerprint).toBe(k?.fingerprint)
    expect(l?.ttl).toBeGreaterThan(80_000)
    expect(none).toEqual({ type: 'none', fingerprint: '', exact: true, ttl: -2 })
    await fixture.raw.command('RPUSH', 'e', 'one')
    const before = await snapshot(['e'])
    await fixture.raw.command('PEXPIRE', 'e', '90000')
    expect((await snapshot(['e']))[0]?.fingerprint).toBe(before[0]?.fingerprint)
  })

  test('writes and publishes nothing', async () => {
    await fixture.raw.command('SET', 'k', 'one', 'PX', '90000')
    const args = { keys: ['k', 'm'], exactBytes: 65_536, wholeBytes: 0, budgetBytes: BUDGET_BYTES, memos: [] }
    const { keys, messages } = await fixture.run(watchSnapshot, args)
    expect(keys).toEqual({ k: { type: 'string', value: 'one', ttl: expect.any(Number) as number } })
    expect(messages).toEqual([])
  })

  test('computes the fingerprint of a large string from only its length and its first and last bytes', async () => {
    const big = 'x'.repeat(5_000)
    const ends: [change: readonly string[], detected: boolean][] = [
      [['SET', 'k', big], true],
      [['SETRANGE', 'k', '2500', 'y'], false],
      [['SETRANGE', 'k', '0', 'y'], true],
      [['SETRANGE', 'k', '4999', 'y'], true],
      [['APPEND', 'k', 'x'], true],
    ]
    let before: string | undefined = 'none'
    for (const [command, detected] of ends) {
      await fixture.raw.command(...command)
      const [seen] = await snapshot(['k'], 4_999)
      expect(seen).toMatchObject({ type: 'string', exact: false })
      expect(seen?.fingerprint !== before, command.join(' ').slice(0, 40)).toBe(detected)
      before = seen?.fingerprint
    }
  })

  const many = Array.from({ length: 3_000 }, (_, i) => `${i}`)
  const pairs = many.flatMap((i) => [i, i])
  test.each([
    [
      'list',
      ['RPUSH', 'k', ...many],
      [
        ['RPUSH', 'k', 'x'],
        ['LPOP', 'k'],
        ['LSET', 'k', '0', 'x'],
        ['LSET', 'k', '-1', 'y'],
      ],
      ['LSET', 'k', '9', 'x'],
    ],
    [
      'set',
      ['SADD', 'k', ...many.map((i) => `m${i}`)],
      [
        ['SADD', 'k', 'x'],
        ['SREM', 'k', 'm1'],
      ],
      undefined,
    ],
    [
      'zset',
      ['ZADD', 'k', ...pairs],
      [
        ['ZADD', 'k', '9999', 'x'],
        ['ZADD', 'k', '-1', '5'],
        ['ZREM', 'k', '9'],
      ],
      ['ZADD', 'k', '7.5', '7'],
    ],
    [
      'hash',
      ['HSET', 'k', ...pairs],
      [
        ['HSET', 'k', 'x', 'y'],
        ['HDEL', 'k', '9'],
      ],
      ['HSET', 'k', '8', 'x'],
    ],
  ] as const)(
    'computes the fingerprint of a large %s from a sample of its elements, and still detects a change of size',
    async (type, make, detected, undetected) => {
      await fixture.raw.command(...make)
      const [first] = await snapshot(['k'], 1_000)
      expect(first).toMatchObject({ type, exact: false })
      let before = first?.fingerprint
      for (const command of detected) {
        await fixture.raw.command(...command)
        const [seen] = await snapshot(['k'], 1_000)
        expect(seen?.fingerprint, command.join(' ')).not.toBe(before)
        before = seen?.fingerprint
      }
      if (undetected !== undefined) await fixture.raw.command(...undetected)
      expect((await snapshot(['k'], 1_000))[0]?.fingerprint).toBe(before)
    },
  )

  test('fingerprints a stream by its newest entry and its length', async () => {
    await fixture.raw.command('XADD', 'k', '1-1', 'a', 'b')
    const [first] = await snapshot(['k'])
    expect(first).toMatchObject({ type: 'stream', exact: false })
    await fixture.raw.command('XGROUP', 'CREATE', 'k', 'g', '0')
    await fixture.raw.command('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', '>')
    expect(await snapshot(['k'])).toEqual([first])
    await fixture.raw.command('XADD', 'k', '2-1', 'a', 'b')
    const [second] = await snapshot(['k'])
    expect(second?.fingerprint).not.toBe(first?.fingerprint)
    await fixture.raw.command('XDEL', 'k', '1-1')
    expect((await snapshot(['k']))[0]?.fingerprint).not.toBe(second?.fingerprint)
  })

  test('stops reading keys when it reaches the byte limit for one call, but always reads the first key', async () => {
    for (const key of ['a', 'b', 'c']) await fixture.raw.command('SET', key, key.repeat(1_000))
    expect(await snapshot(['a', 'b', 'c'], 65_536, 1)).toHaveLength(1)
    expect(await snapshot(['none', 'a', 'b', 'c'], 65_536, 1_500)).toHaveLength(3)
    expect(await snapshot(['a', 'b', 'c'], 65_536, 3_001)).toHaveLength(3)
  })

  const WRITE_ELEMENT = {
    string: (key: string, element: string) => ['SET', key, element],
    list: (key: string, element: string) => ['RPUSH', key, element],
    zset: (key: string, element: string) => ['ZADD', key, '1', element],
    stream: (key: string, element: string) => ['XADD', key, '*', 'field', element],
  }

  test.each([
    ['string', 3],
    ['list', 1],
    ['zset', 1],
    ['stream', 1],
  ] as const)('counts what it reads of a sampled %s towards the byte limit', async (type, readCount) => {
    for (const key of ['a', 'b', 'c'])
      await fixture.raw.command(...WRITE_ELEMENT[type](key, key.repeat(100_000)))
    expect(await snapshot(['a', 'b', 'c'], 65_536, 50_000)).toHaveLength(readCount)
    expect(await snapshot(['a', 'b', 'c'], 65_536, 1_000)).toHaveLength(1)
  })

  test('hashes the whole first and last element, as stored checkpoints have them', async () => {
    const [first, last] = ['a'.repeat(100_000), 'b'.repeat(100_000)]
    await fixture.raw.command('RPUSH', 'list', first, last)
    await fixture.raw.command('ZADD', 'zset', '1', first, '2.5', last)
    expect((await snapshot(['list', 'zset'], 65_536, 1e6)).map(({ fingerprint }) => fingerprint)).toEqual(
      [`2 ${first} ${last}`, `2 ${first} 1 ${last} 2.5`].map((text) =>
        createHash('sha1').update(text).digest('hex'),
      ),
    )
  })
})

describe('the watch scan script', () => {
  test('returns every key that matches the pattern', async () => {
    const names = Array.from({ length: 300 }, (_, i) => `in:${String(i)}`)
    for (const name of [...names, 'out:1']) await fixture.raw.command('SET', name, '1')
    const found = new Set<string>()
    let cursor = '0'
    do {
      const { reply } = await fixture.run(watchScan, { pattern: 'in:*', cursor, count: 100 })
      for (const key of reply.keys) found.add(key)
      cursor = reply.cursor
    } while (cursor !== '0')
    expect([...found].sort()).toEqual(names.sort())
  })
})

describe('the watch checkpoint scripts', () => {
  test("write, delete and read a watch's checkpoints, and never shorten the TTL of the checkpoint key", async () => {
    const write = (ttlMs: number, ...entries: string[]) =>
      fixture.run(watchWriteCheckpoints, { checkpoints: 'checkpoints', ttlMs, entries })
    const first = await write(60_000, 'a', '1', 'b', '2')
    expect(first.reply).toEqual({ outcome: 'marked' })
    expect(first.keys).toEqual({ checkpoints: { type: 'hash', value: { a: '1', b: '2' }, ttl: 60_000 } })
    await write(60_000, 'a', '', 'b', '3')
    expect((await fixture.run(watchReadCheckpoints, { checkpoints: 'checkpoints' })).reply).toEqual({
      entries: ['b', '3'],
    })
    const longer = await write(90_000)
    expect(longer.keys['checkpoints']?.ttl).toBe(90_000)
    await write(10_000, 'b', '')
    expect((await write(10_000)).keys).toEqual({})
  })
})
