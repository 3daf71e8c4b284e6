import type { Handlers, PresenceOperation } from '../../engine/operations.js'
import type { MemoryStore } from './store.js'

interface Told {
  readonly card: string
  readonly untilMs: number
}

const told = new WeakMap<MemoryStore, Map<string, Told>>()

/** What the processes on a store tell: several `Holdfast` of one. */
export const presenceHandlers: Handlers<PresenceOperation, [MemoryStore], false> = {
  'presence.tell': ({ client, card, ttlMs }, store) => {
    const cards = cardsOf(store)
    const nowMs = store.clock.now()
    for (const [other, { untilMs }] of cards) if (untilMs <= nowMs) cards.delete(other)
    cards.set(client, { card, untilMs: nowMs + ttlMs })
    return { outcome: 'told' }
  },
  'presence.ask': ({ client }, store) => {
    const known = cardsOf(store).get(client)
    if (known === undefined || known.untilMs <= store.clock.now()) return { outcome: 'unknown' }
    return { outcome: 'known', card: known.card }
  },
  'presence.end': ({ client }, store) => {
    cardsOf(store).delete(client)
    return { outcome: 'forgotten' }
  },
}

/** Who has told of itself there. */
export function clientsOn(store: MemoryStore): readonly string[] {
  return [...cardsOf(store).keys()]
}

function cardsOf(store: MemoryStore): Map<string, Told> {
  const cards = told.get(store) ?? new Map<string, Told>()
  told.set(store, cards)
  return cards
}
