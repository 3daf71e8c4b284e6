/** Calls of one turn of the event loop share a command, and do what they would do one after the other. */
import { describe } from 'vitest'
import type { Change } from './script-mutation.js'
import { agree, disagree } from './compare-histories.js'
import { lockHistories, mutexHistories } from './history.js'
import { onSides } from './harness-fixture.js'
import { Sides } from './redis-harness.js'

const BROKEN: readonly (readonly [what: string, Change])[] = [
  [
    'a call that fails spoils the others',
    {
      script: 'lock/acquire, many',
      from: 'local ok, reply = pcall(run,',
      to: 'local ok, reply = true, run(',
    },
  ],
  [
    'a call gets the arguments of the next one',
    { script: 'lock/acquire, many', from: 'ARGV[i * 4 - 1],', to: 'ARGV[i * 4 + 3] or ARGV[i * 4 - 1],' },
  ],
  [
    'the last call is left out',
    { script: 'lock/release, many', from: '#KEYS / 2 do', to: '#KEYS / 2 - 1 do' },
  ],
]

describe('operations of one turn', () => {
  const test = onSides(() => Sides.open())

  test('of re-entrant locks', ({ sides }) =>
    agree(lockHistories, (history) => sides.send(history, { together: true }), { numRuns: 500 }))
  test('of mutexes', ({ sides }) =>
    agree(mutexHistories, (history) => sides.send(history, { together: true }), { numRuns: 400 }))

  test.for(BROKEN)('found: %s', ([, change], { sides }) =>
    disagree(lockHistories, (history) => sides.send(history, { change, together: true }), {
      numRuns: 1_000,
      seed: 42,
    }),
  )
})
