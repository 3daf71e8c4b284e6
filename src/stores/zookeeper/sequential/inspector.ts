import type { Clock } from '../../../util/clock.js'
import { noteSending, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import { sharesOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { InspectReply, SurveyReply } from '../../../engine/operations.js'
import type { Claims } from './local-entries.js'
import { isForeign, restOf, UNKNOWN_MS, type LineSetting } from './shared.js'
import type { StoredPlace } from './adapter.js'
import type { Sessions } from './session-manager.js'

/** The most owners that a reply lists. */
const MOST = 100

/** Permits are the only other things of ours that somebody holds. */
function permitsAmong(out: readonly StoredPlace[]): SurveyReply {
  const holders = new Map(out.slice(0, MOST).map(({ id }) => [id, 1]))
  if (holders.size === 0) return { outcome: 'none' }
  return { outcome: 'held', type: 'permits', ttlMs: UNKNOWN_MS, holders, queue: [] }
}

/** Locks from outside: who has them, and how to take them away. */
export class LineView {
  readonly #clock: Clock
  readonly #sessions: Sessions
  readonly #claims: Claims

  constructor({ clock, sessions, claims }: LineSetting) {
    this.#clock = clock
    this.#sessions = sessions
    this.#claims = claims
  }

  /** Who holds a lock. */
  async inspect(name: string, kind: PlaceKind, delivery: Delivery): Promise<InspectReply> {
    const session = await this.#sessions.ready(delivery)
    const line = await session.look(name)
    if (isForeign(line, kind)) return { outcome: 'foreign' }
    const holding = sharesOf(line.places).holding.filter((place) => place.kind === kind)
    const owners = await Promise.all(holding.map((place) => session.ownerOf(place)))
    const holders = new Map<string, number>()
    let untilMs = 0
    holding.forEach((place, i) => {
      const owner = owners[i]
      if (owner === undefined) return
      const claim = this.#claims.find({ name, kind, owner })
      holders.set(owner, claim?.count ?? 1)
      // There is one time for all, and that of another process's holder is not known.
      untilMs = Math.max(untilMs, claim?.untilMs ?? Infinity)
    })
    if (holders.size === 0) return { outcome: 'free' }
    return { outcome: 'held', ttlMs: restOf({ untilMs }, this.#clock.now()), holders }
  }

  /** Ends the places of these owners, whoever has them. */
  async force(
    name: string,
    { kind, owners }: { readonly kind: PlaceKind; readonly owners: readonly string[] },
    delivery: Delivery,
  ): Promise<'freed' | 'none' | 'foreign'> {
    const session = await this.#sessions.ready(delivery)
    const line = await session.look(name)
    if (isForeign(line, kind)) return 'foreign'
    const { holding } = sharesOf(line.places)
    // A reader inside of a writer is none of the lock's readers yet.
    if (holding.some((place) => place.kind === 'write') && kind === 'read') return 'none'
    noteSending(delivery, this.#clock.now())
    const ended = await Promise.all(
      holding.map(async (place) => {
        if (place.kind !== kind) return false
        const owner = await session.ownerOf(place)
        return owner !== undefined && owners.includes(owner) && session.leave(place)
      }),
    )
    return ended.includes(true) ? 'freed' : 'none'
  }

  /** The highest token that was given, as far as the store remembers. */
  async token(name: string, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    return (await session.look(name)).token
  }

  /** Tokens are the numbers of the store's own writes, which nobody can raise. Gives one that is below all later tokens. */
  async raise(name: string, floor: number, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    noteSending(delivery, this.#clock.now())
    const token = await session.countWrites()
    if (token >= floor) return token
    throw new EngineError(
      `the tokens of '${name}' are the numbers of the store's own writes, which are at ${String(token)} and cannot be raised to ${String(floor)}`,
      { kind: 'refused', outcome: 'not-applied' },
    )
  }

  /** What anybody sees who looks at a name. */
  async survey(name: string, delivery: Delivery): Promise<SurveyReply> {
    const session = await this.#sessions.ready(delivery)
    const line = await session.look(name)
    const { holding, waiting } = sharesOf(line.places)
    const [first] = holding
    if (line.strange) return permitsAmong(await session.permits.all(name))
    if (first === undefined || first.kind === 'permit' || first.kind === 'reservation')
      return { outcome: 'none' }
    const seen = await this.inspect(name, first.kind, delivery)
    if (seen.outcome !== 'held') return { outcome: 'none' }
    const owners = await Promise.all(waiting.slice(0, MOST).map((place) => session.ownerOf(place)))
    const queue = owners.filter((owner) => owner !== undefined)
    const type = first.kind === 'lock' && queue.length > 0 ? 'fair' : first.kind
    return { ...seen, type, queue }
  }
}
