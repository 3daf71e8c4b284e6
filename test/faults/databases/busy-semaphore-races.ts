/** Races between the statement for a busy semaphore on PostgreSQL and the other writes to its row. */
import { expect, onTestFinished, vi } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import type { PermitsOperation } from '../../../src/engine/operations.ts'
import type { Holdfast } from '../../../src/index.ts'
import { Exchanges } from '../../../src/stores/sql/rows/exchanges.ts'
import { engineOf } from '../../contract/latency-environment.ts'
import type { Race } from './races.ts'

const HOUR_MS = 3_600_000

/** Until the test ends, every instance acts as if it had just lost a write to another. */
export function treatRowsAsBusy(): void {
  const spy = vi.spyOn(Exchanges.prototype, 'isBusy').mockReturnValue(true)
  onTestFinished(() => spy.mockRestore())
}

type Step = (name: string) => PermitsOperation

function take(owner: string): Step {
  return (name) => ({ op: 'permits.acquire', name, owner, total: 2, leaseMs: HOUR_MS })
}

function release(owner: string, tombstoneMs = 0): Step {
  return (name) => ({ op: 'permits.release', name, owner, keepMs: 0, tombstoneMs })
}

const renew: Step = (name) => ({ op: 'permits.renew', holds: [{ name, owner: 'a' }], ttlMs: 5 * HOUR_MS })
const lower: Step = (name) => ({ op: 'permits.set', name, permits: 1, follows: false, request: name })

/**
 * Each race starts with two permits, of which `a` is held. A result lists the two outcomes, the available permits, and
 * the held ones with their remaining hours.
 */
const PAIRS: Readonly<Record<string, readonly [Step, Step, ...results: string[]]>> = {
  'two requests for the last permit': [take('b'), take('c'), 'granted busy 0 a1 b1', 'busy granted 0 a1 c1'],
  'an acquire and its duplicate': [take('b'), take('b'), 'granted granted 0 a1 b1'],
  'an acquire and its undo': [take('b'), release('b', HOUR_MS), 'granted released 1 a1', 'dead gone 1 a1'],
  'an acquire and the last release': [take('b'), release('a'), 'granted released 1 b1'],
  'an acquire and a renewal': [take('b'), renew, 'granted renewed 0 a5 b1'],
  'an acquire and a lower total': [take('b'), lower, 'granted set -1 a1 b1', 'busy set 0 a1'],
  'a release and its duplicate': [release('a'), release('a'), 'released gone 2', 'gone released 2'],
  'a release and a renewal': [release('a'), renew, 'released renewed 2', 'released gone 2'],
  'a release and a lower total': [release('a'), lower, 'released set 1'],
}

function race([first, second, ...results]: (typeof PAIRS)[string], isSwapped: boolean): Race {
  return async ({ slow, fast, observer }, name) => {
    const run = async (holdfast: Holdfast, step: Step) => {
      const reply = await engineOf(holdfast).execute(step(name), newDelivery())
      return 'results' in reply ? reply.results[0] : reply.outcome
    }
    await run(observer, take('a'))
    treatRowsAsBusy()
    return {
      slow: () => run(slow, isSwapped ? second : first),
      fast: () => run(fast, isSwapped ? first : second),
      check: async (outcomes) => {
        const found = isSwapped ? [...outcomes].reverse() : [...outcomes]
        found.push(await observer.permitSemaphore(name).available())
        for (const id of ['a', 'b', 'c']) {
          const reply = await engineOf(observer).execute({ op: 'permits.ttl', name, id }, newDelivery())
          if (reply.outcome === 'held') found.push(`${id}${Math.round(reply.ttlMs / HOUR_MS)}`)
        }
        expect(found.join(' ')).toBeOneOf(results)
      },
    }
  }
}

export const BUSY_SEMAPHORE_RACES: Readonly<Record<string, Race>> = Object.fromEntries(
  Object.entries(PAIRS).flatMap(([title, pair]) =>
    ['first', 'second'].map((side) => [
      `a busy semaphore applies ${title} in turn (the ${side} is slow)`,
      race(pair, side === 'second'),
    ]),
  ),
)
