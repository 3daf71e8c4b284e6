import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  firstEntry,
  isBefore,
  holdersAndWaiters,
  entryStatus,
  type QueueEntry,
  type QueueEntryKind,
  type EntryStatus,
} from '../../../../src/engine/model/sequence-queue.js'

const LOWEST = -(2 ** 31)
const HIGHEST = 2 ** 31 - 1

function line(...kinds: readonly QueueEntryKind[]): QueueEntry[] {
  return kinds.map((kind, i) => ({ id: String(i), kind, sequence: i }))
}

/** Whom the place waits for; undefined: nobody. */
function behind(standing: EntryStatus<QueueEntry>): string | undefined {
  return typeof standing === 'object' ? standing.behind.id : undefined
}

describe('a place in a line', () => {
  test.for<[string, readonly QueueEntryKind[], readonly (string | undefined)[]]>([
    ['of a lock waits for the one before it', ['lock', 'lock', 'lock'], [undefined, '0', '1']],
    [
      'of a reader waits for the nearest writer',
      ['read', 'write', 'read', 'read'],
      [undefined, '0', '1', '1'],
    ],
    [
      'of a writer waits for whoever is before it',
      ['read', 'read', 'write', 'write'],
      [undefined, undefined, '1', '2'],
    ],
  ])('%s', ([, kinds, expected]) => {
    const places = line(...kinds)
    expect(places.map(({ id }) => behind(entryStatus(places, id)))).toEqual(expected)
  })

  test('that is not there is gone', () => {
    expect(entryStatus(line('lock'), 'x')).toBe('gone')
  })

  test('keeps its order where the numbers begin at the lowest again', () => {
    const numbers = [HIGHEST - 1, HIGHEST, LOWEST, LOWEST + 1]
    const places = numbers.map((number, i): QueueEntry => ({ id: String(i), kind: 'lock', sequence: number }))
    expect(places.map(({ id }) => behind(entryStatus(places, id)))).toEqual([undefined, '0', '1', '2'])
    expect(isBefore(HIGHEST, LOWEST)).toBe(true)
    expect(holdersAndWaiters([...places].reverse()).holding).toEqual([places[0]])
    expect(firstEntry([...places].reverse())).toBe(places[0])
  })

  test('of a writer that goes on as a reader has its number, and lets no other writer in', () => {
    const places: QueueEntry[] = [
      { id: 'writer', kind: 'write', sequence: 4 },
      { id: 'reader', kind: 'read', sequence: 4 },
      { id: 'next', kind: 'write', sequence: 5 },
    ]
    expect(entryStatus(places, 'reader')).toBe('first')
    expect(firstEntry([...places].reverse())).toBe(places[0])
    expect(behind(entryStatus(places.slice(1), 'next'))).toBe('reader')
    expect(holdersAndWaiters([...places].reverse()).holding).toEqual(places.slice(0, 2))
  })
})

/** Processes that come, work and leave, of which each looks only when it comes and when the place that it watches has ended. */
class Crowd {
  readonly places: QueueEntry[] = []
  readonly #watching = new Map<string, string>()
  readonly inside = new Set<QueueEntry>()
  #number: number

  constructor(firstNumber: number) {
    this.#number = firstNumber
  }

  come(kind: QueueEntryKind): void {
    const place = { id: String(this.#number), kind, sequence: this.#number }
    this.#number = (this.#number + 1) | 0
    this.places.push(place)
    this.#look(place)
  }

  /** Ends a place, whoever has it; gives how many were woken. */
  leave(which: number): number {
    const [place] = this.places.splice(which % this.places.length, 1)
    if (place === undefined) return 0
    this.inside.delete(place)
    this.#watching.delete(place.id)
    const woken = this.places.filter(({ id }) => this.#watching.get(id) === place.id)
    for (const next of woken) this.#look(next)
    return woken.filter(({ kind }) => kind !== 'read').length
  }

  #look(place: QueueEntry): void {
    const standing = entryStatus(this.places, place.id)
    if (typeof standing === 'object') this.#watching.set(place.id, standing.behind.id)
    else {
      this.#watching.delete(place.id)
      this.inside.add(place)
    }
  }
}

const kinds = fc.constantFrom<QueueEntryKind>('lock', 'read', 'write')
const steps = fc.array(fc.oneof(kinds, fc.nat(20)), { maxLength: 60 })

test('whoever comes and goes: nobody is in the way inside, somebody always is, and an end wakes one that waits alone', () => {
  fc.assert(
    fc.property(steps, fc.constantFrom(0, HIGHEST - 5), (history, first) => {
      const crowd = new Crowd(first)
      for (const step of history) {
        const woken = typeof step === 'number' ? crowd.leave(step) : (crowd.come(step), 0)
        expect(woken).toBeLessThanOrEqual(1)
        const inside = [...crowd.inside]
        expect(inside.length === 1 || inside.every(({ kind }) => kind === 'read')).toBe(true)
        expect(inside.length > 0).toBe(crowd.places.length > 0)
        expect(new Set(holdersAndWaiters(crowd.places).holding)).toEqual(crowd.inside)
      }
    }),
    { numRuns: 300 },
  )
})
