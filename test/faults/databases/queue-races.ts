/** Races between two updates of a lock's queue on PostgreSQL. */
import { expect } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.js'
import type { QueueUpdate } from '../../../src/engine/operations.js'
import type { Holdfast } from '../../../src/index.js'
import { isContended } from '../../../src/stores/sql/connections/errors.js'
import { engineOf } from '../../contract/latency-environment.js'
import type { Race } from './races.js'

type Update = readonly [action: QueueUpdate['action'], waiter: string]

/** Updates a queue. A waiter with a lower id has waited longer. Repeats if a stalled machine kept the row locked. */
export async function updateQueue(
  holdfast: Holdfast,
  name: string,
  [action, waiter]: Update,
): Promise<unknown> {
  const waitedMs = (0xff - Number.parseInt(waiter, 16)) * 600_000
  const operation = { op: 'queue.update', family: 'lock', name, waiter, action, waitedMs } as const
  for (;;)
    try {
      return await engineOf(holdfast).execute(operation, newDelivery())
    } catch (error) {
      if (!isContended(error)) throw error
    }
}

function race(before: readonly string[], slow: Update, fast: Update, after: readonly string[]): Race {
  return async (racers, name) => {
    const join = (waiter: string) => updateQueue(racers.observer, name, ['join', waiter])
    for (const waiter of before) await join(waiter)
    return {
      slow: () => updateQueue(racers.slow, name, slow),
      fast: () => updateQueue(racers.fast, name, fast),
      check: async () =>
        expect(await join('ff')).toEqual({ outcome: 'joined', ahead: after.length, first: after[0] }),
    }
  }
}

export const QUEUE_RACES: Readonly<Record<string, Race>> = {
  'two joins that create a queue both stay': race([], ['join', '2'], ['join', '1'], ['1', '2']),
  'a join does not undo a leave': race(['1'], ['join', '2'], ['leave', '1'], ['2']),
  'a leave does not undo a join': race(['1'], ['leave', '1'], ['join', '2'], ['2']),
  'a leave does not undo another leave': race(['1', '2', '3'], ['leave', '1'], ['leave', '2'], ['3']),
}
