/** Races between the statement for a busy read lock on PostgreSQL and the other writes to its row. */
import { expect } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import type { Operation } from '../../../src/engine/operations.ts'
import type { Holdfast } from '../../../src/index.ts'
import { engineOf } from '../../contract/latency-environment.ts'
import { treatRowsAsBusy } from './busy-semaphore-races.ts'
import type { Race } from './races.ts'

const HOUR_MS = 3_600_000

type Step = (name: string) => Operation

function read(owner: string, hours = 1): Step {
  return (name) => ({ op: 'read.acquire', name, owner, writer: '', count: 1, leaseMs: hours * HOUR_MS })
}

function release(owner: string, tombstoneMs = 0): Step {
  return (name) => ({ op: 'read.release', name, owner, keepMs: 0, tombstoneMs })
}

const write: Step = (name) => ({ op: 'write.acquire', name, owner: 'w', count: 1, leaseMs: HOUR_MS })
const renew: Step = (name) => ({ op: 'read.renew', holds: [{ name, owner: 'a' }], ttlMs: 5 * HOUR_MS })
const [HELD, FREED] = [[read('a')], [read('a'), release('a')]]

type Pair = readonly [before: readonly Step[], Step, Step, ...results: string[]]

/** A result lists the two outcomes, the readers, and the hours for which they keep the lock. */
const PAIRS: Readonly<Record<string, Pair>> = {
  'two readers': [HELD, read('b', 2), read('c'), 'granted granted a b c 2'],
  'a reader and its duplicate': [HELD, read('b'), read('b'), 'granted granted a b 1'],
  'a reader and its undo': [HELD, read('b'), release('b', HOUR_MS), 'granted released a 1', 'dead taken a 1'],
  'a reader and the last release': [HELD, read('b', 2), release('a'), 'granted released b 2'],
  'a reader and a renewal': [HELD, read('b'), renew, 'granted renewed a b 5'],
  'a reader and a writer': [FREED, read('b'), write, 'granted busy b 1', 'busy granted'],
  'the last two releases': [[...HELD, read('b')], release('a'), release('b'), 'released released'],
  'a release and a renewal': [[...HELD, read('b')], release('b'), renew, 'released renewed a 5'],
}

function race([before, first, second, ...results]: Pair, isSwapped: boolean): Race {
  return async ({ slow, fast, observer }, name) => {
    const run = async (holdfast: Holdfast, step: Step) => {
      const reply = await engineOf(holdfast).execute(step(name), newDelivery())
      return 'outcome' in reply ? reply.outcome : 'results' in reply && reply.results[0]
    }
    for (const step of before) await run(observer, step)
    treatRowsAsBusy()
    return {
      slow: () => run(slow, isSwapped ? second : first),
      fast: () => run(fast, isSwapped ? first : second),
      check: async (outcomes) => {
        const found = isSwapped ? [...outcomes].reverse() : [...outcomes]
        const reply = await engineOf(observer).execute({ op: 'read.inspect', name }, newDelivery())
        if (reply.outcome === 'held')
          found.push(...[...reply.holders.keys()].sort(), Math.round(reply.ttlMs / HOUR_MS))
        expect(found.join(' ')).toBeOneOf(results)
      },
    }
  }
}

export const BUSY_READ_LOCK_RACES: Readonly<Record<string, Race>> = Object.fromEntries(
  Object.entries(PAIRS).flatMap(([title, pair]) =>
    ['first', 'second'].map((side) => [
      `a busy read lock applies ${title} in turn (the ${side} is slow)`,
      race(pair, side === 'second'),
    ]),
  ),
)
