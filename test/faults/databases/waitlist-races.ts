/** Races between two updates of a lock's waitlist on PostgreSQL. */
import { expect } from 'vitest'
import { newDelivery } from '../../../src/engine/engine.ts'
import type { WaitlistUpdate } from '../../../src/engine/operations.ts'
import type { Holdfast } from '../../../src/index.ts'
import { isContended } from '../../../src/stores/sql/connections/errors.ts'
import { engineOf } from '../../contract/latency-environment.ts'
import type { Race } from './races.ts'

type Update = readonly [event: WaitlistUpdate['event'], waiter: string]

/** Updates a waitlist. A waiter with a lower id has waited longer. Repeats if a stalled machine kept the row locked. */
export async function updateWaitlist(
  holdfast: Holdfast,
  name: string,
  [event, waiter]: Update,
): Promise<unknown> {
  const waitedMs = (0xff - Number.parseInt(waiter, 16)) * 600_000
  const terms = { family: 'lock', silenceMs: 600_000, answerMs: 600_000 } as const
  const operation = { op: 'waitlist.update', ...terms, name, waiter, event, waitedMs } as const
  for (;;)
    try {
      return await engineOf(holdfast).execute(operation, newDelivery())
    } catch (error) {
      if (!isContended(error)) throw error
    }
}

function race(before: readonly string[], slow: Update, fast: Update, after: readonly string[]): Race {
  return async (racers, name) => {
    const join = (waiter: string) => updateWaitlist(racers.observer, name, ['busy', waiter])
    for (const waiter of before) await join(waiter)
    return {
      slow: () => updateWaitlist(racers.slow, name, slow),
      fast: () => updateWaitlist(racers.fast, name, fast),
      check: async () => {
        expect(await join('ff')).toEqual({ outcome: 'updated', ahead: after.length })
        for (const [ahead, waiter] of after.entries()) expect(await join(waiter)).toMatchObject({ ahead })
        // None of those was a new entry.
        expect(await join('ff')).toMatchObject({ ahead: after.length })
      },
    }
  }
}

export const WAITLIST_RACES: Readonly<Record<string, Race>> = {
  'two joins that create a waitlist both stay': race([], ['busy', '2'], ['busy', '1'], ['1', '2']),
  'a join does not undo a leave': race(['1'], ['busy', '2'], ['left', '1'], ['2']),
  'a leave does not undo a join': race(['1'], ['left', '1'], ['busy', '2'], ['2']),
  'a leave does not undo another leave': race(['1', '2', '3'], ['left', '1'], ['left', '2'], ['3']),
}
