import { describe, expect, test } from 'vitest'
import { ManualClock } from '../../../src/util/clock.js'
import { Holdfast, type ExclusiveLock } from '../../../src/index.js'

/** What excludes each other under one name. */
const LOCKS: Readonly<Record<string, (holdfast: Holdfast) => Pick<ExclusiveLock, 'using'>>> = {
  lock: (holdfast) => holdfast.lock('x'),
  'fair lock': (holdfast) => holdfast.fairLock('x'),
  'fenced lock': (holdfast) => holdfast.fencedLock('x'),
  'spin lock': (holdfast) => holdfast.spinLock('x'),
  'multi-lock': (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.lock('y')]),
  'multi-lock of several kinds': (holdfast) => holdfast.multiLock([holdfast.lock('x'), holdfast.mutex('z')]),
  'red lock': (holdfast) => holdfast.redLock('x', [holdfast]),
}
const SIDES: typeof LOCKS = {
  writer: (holdfast) => holdfast.readWriteLock('x').write,
  reader: (holdfast) => holdfast.readWriteLock('x').read,
  'writer of several locks': (holdfast) =>
    holdfast.multiLock([holdfast.readWriteLock('x').write, holdfast.lock('y')]),
}

const ALL = { ...LOCKS, ...SIDES }

const pairsOf = (kinds: typeof LOCKS): [string, string][] =>
  Object.keys(kinds).flatMap((one) => Object.keys(kinds).map((other): [string, string] => [one, other]))

describe('of two who ask for a free lock in one turn the first gets it first', () => {
  test.each([...pairsOf(LOCKS), ...pairsOf(SIDES)])('%s, then %s', async (one, other) => {
    const clock = new ManualClock()
    const holdfast = await Holdfast.connect('memory:', { clock })
    const order: string[] = []
    const calls = [one, other].map((kind, i) =>
      ALL[kind]?.(holdfast).using(() => order.push(`${i + 1}: ${kind}`)),
    )
    await clock.advance(20_000)
    await Promise.all(calls)
    expect(order).toEqual([`1: ${one}`, `2: ${other}`])
  })
})
