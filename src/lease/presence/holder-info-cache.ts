import { EngineError, newDelivery } from '../../engine/engine.js'
import { formatIdentity } from '../../identity.js'
import type { Commands } from '../commands/commands.js'
import { readCard, type Card } from '../targets/presence-record.js'

/** The maximum number of entries in each cache. */
const MOST = 500
/** A cached card older than this is fetched again. */
const FRESH_MS = 1_000
/** Matches the client id that prefixes a lock's owner, including Redisson's. Permit ids have none. */
const CLIENT = /^([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}):/

interface Known {
  readonly card: Promise<Card | undefined>
  readonly atMs: number
}

/**
 * Looks up the processes behind the owners that block this one. Cards are cached per process, not per lock.
 */
export class Acquaintances {
  readonly #commands: Commands
  readonly #known = new Map<string, Known>()
  /** The latest card of each client. */
  readonly #cards = new Map<string, { readonly card: Card; readonly heardMs: number }>()
  /** When each owner was first seen with a lock. */
  readonly #metMs = new Map<string, number>()
  /** The server refused a lookup, typically because the user lacks permission. */
  #refused = false

  constructor(commands: Commands) {
    this.#commands = commands
  }

  /** Looks up the process behind an owner that a local caller is waiting for. */
  meet(owner: string | undefined): void {
    const client = clientOf(owner)
    if (owner === undefined || client === undefined) return
    if (!this.#metMs.has(owner)) {
      forgetOldest(this.#metMs)
      this.#metMs.set(owner, this.#commands.clock.now())
    }
    // Fetch the card until it lists this hold: the process may only just have published when the hold began.
    const told = this.#cards.get(client)?.card.holding.some((entry) => entry.owner === owner)
    if (told !== true) void this.#ask(client)
  }

  /** Describes the holder as far as known: `billing@host-3, pid 412, for at least 12 s`. */
  inWords(owner: string): string | undefined {
    const known = this.#cards.get(clientOf(owner) ?? '')
    if (known === undefined) return undefined
    const { card, heardMs } = known
    const held = card.holding.find((entry) => entry.owner === owner)
    const nowMs = this.#commands.clock.now()
    // Subtract only times from the same clock, since two machines may be minutes apart. The card's age on
    // arrival is unknown, so the result is a lower bound.
    const toldMs = held === undefined ? 0 : card.at - held.since + nowMs - heardMs
    const seconds = Math.floor(Math.max(toldMs, nowMs - (this.#metMs.get(owner) ?? nowMs)) / 1_000)
    return `${formatIdentity(card.identity)}${seconds > 0 ? `, for at least ${String(seconds)} s` : ''}`
  }

  /**
   * The card of the process behind an owner; undefined if it has none, as with Java clients. Never rejects.
   */
  cardOf(owner: string): Promise<Card | undefined> {
    const client = clientOf(owner)
    return client === undefined ? Promise.resolve(undefined) : this.#ask(client)
  }

  #ask(client: string): Promise<Card | undefined> {
    const nowMs = this.#commands.clock.now()
    const known = this.#known.get(client)
    if (known !== undefined && nowMs - known.atMs < FRESH_MS) return known.card
    const card = this.#askNow(client)
    forgetOldest(this.#known)
    this.#known.delete(client)
    this.#known.set(client, { card, atMs: nowMs })
    return card
  }

  async #askNow(client: string): Promise<Card | undefined> {
    if (this.#refused) return undefined
    const { clock, timeoutMs } = this.#commands
    const terms = { deadlineMs: clock.now() + timeoutMs, keepAlive: false }
    try {
      const reply = await this.#commands.send({ op: 'presence.ask', client }, newDelivery(), terms)
      const card = reply.outcome === 'known' ? readCard(client, reply.card) : undefined
      if (card === undefined) return undefined
      forgetOldest(this.#cards)
      this.#cards.set(client, { card, heardMs: clock.now() })
      return card
    } catch (error) {
      // Cards only improve messages, so errors are ignored. Stop after a refusal, as the server logs each
      // one.
      this.#refused ||= error instanceof EngineError && error.kind === 'refused'
      return undefined
    }
  }
}

function clientOf(owner: string | undefined): string | undefined {
  return owner === undefined ? undefined : CLIENT.exec(owner)?.[1]
}

function forgetOldest(map: Map<string, unknown>): void {
  if (map.size < MOST) return
  const [oldest = ''] = map.keys()
  map.delete(oldest)
}
