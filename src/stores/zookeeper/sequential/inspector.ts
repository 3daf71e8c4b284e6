import type { Clock } from '../../../util/clock.js'
import { noteSending, type Delivery } from '../../../engine/delivery.js'
import { EngineError } from '../../../engine/engine.js'
import { sharesOf, type PlaceKind } from '../../../engine/model/sequence-queue.js'
import type { InspectReply, SurveyReply } from '../../../engine/operations.js'
import type { LocalEntries } from './local-entries.js'
import { isWrongType, remainingMs, UNKNOWN_TTL_MS, type QueueDependencies } from './shared.js'
import type { QueueNode } from './adapter.js'
import type { SessionManager } from './session-manager.js'

/** The most owners that a reply lists. */
const MAX_LISTED_OWNERS = 100

/** Permits are the only other things of ours that somebody holds. */
function permitsReply(permits: readonly QueueNode[]): SurveyReply {
  const holders = new Map(permits.slice(0, MAX_LISTED_OWNERS).map(({ id }) => [id, 1]))
  if (holders.size === 0) return { outcome: 'none' }
  return { outcome: 'held', type: 'permits', ttlMs: UNKNOWN_TTL_MS, holders, queue: [] }
}

/** Locks from outside: who has them, and how to take them away. */
export class QueueInspector {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries

  constructor({ clock, sessions, entries }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#entries = entries
  }

  /** Who holds a lock. */
  async inspect(name: string, kind: PlaceKind, delivery: Delivery): Promise<InspectReply> {
    const session = await this.#sessions.ready(delivery)
    const queue = await session.listQueue(name)
    if (isWrongType(queue, kind)) return { outcome: 'foreign' }
    const holding = sharesOf(queue.nodes).holding.filter((node) => node.kind === kind)
    const owners = await Promise.all(holding.map((node) => session.readOwner(node)))
    const holders = new Map<string, number>()
    let expiresAtMs = 0
    holding.forEach((node, i) => {
      const owner = owners[i]
      if (owner === undefined) return
      const entry = this.#entries.find({ name, kind, owner })
      holders.set(owner, entry?.count ?? 1)
      // There is one time for all, and that of another process's holder is not known.
      expiresAtMs = Math.max(expiresAtMs, entry?.expiresAtMs ?? Infinity)
    })
    if (holders.size === 0) return { outcome: 'free' }
    return { outcome: 'held', ttlMs: remainingMs({ expiresAtMs }, this.#clock.now()), holders }
  }

  /** Ends the places of these owners, whoever has them. */
  async force(
    name: string,
    { kind, owners }: { readonly kind: PlaceKind; readonly owners: readonly string[] },
    delivery: Delivery,
  ): Promise<'freed' | 'none' | 'foreign'> {
    const session = await this.#sessions.ready(delivery)
    const queue = await session.listQueue(name)
    if (isWrongType(queue, kind)) return 'foreign'
    const { holding } = sharesOf(queue.nodes)
    // A reader inside of a writer is none of the lock's readers yet.
    if (holding.some((node) => node.kind === 'write') && kind === 'read') return 'none'
    noteSending(delivery, this.#clock.now())
    const deleted = await Promise.all(
      holding.map(async (node) => {
        if (node.kind !== kind) return false
        const owner = await session.readOwner(node)
        return owner !== undefined && owners.includes(owner) && session.deleteNode(node)
      }),
    )
    return deleted.includes(true) ? 'freed' : 'none'
  }

  /** The highest token that was given, as far as the store remembers. */
  async readToken(name: string, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    return (await session.listQueue(name)).token
  }

  /** Tokens are the numbers of the store's own writes, which nobody can raise. Gives one that is below all later tokens. */
  async raiseToken(name: string, minimum: number, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    noteSending(delivery, this.#clock.now())
    const token = await session.nextZxid()
    if (token >= minimum) return token
    throw new EngineError(
      `the tokens of '${name}' are the numbers of the store's own writes, which are at ${String(token)} and cannot be raised to ${String(minimum)}`,
      { kind: 'refused', outcome: 'not-applied' },
    )
  }

  /** What anybody sees who looks at a name. */
  async inspectAny(name: string, delivery: Delivery): Promise<SurveyReply> {
    const session = await this.#sessions.ready(delivery)
    const snapshot = await session.listQueue(name)
    const { holding, waiting } = sharesOf(snapshot.nodes)
    const [first] = holding
    if (snapshot.hasUnrelatedData) return permitsReply(await session.permits.list(name))
    if (first === undefined || first.kind === 'permit' || first.kind === 'reservation')
      return { outcome: 'none' }
    const inspection = await this.inspect(name, first.kind, delivery)
    if (inspection.outcome !== 'held') return { outcome: 'none' }
    const owners = await Promise.all(
      waiting.slice(0, MAX_LISTED_OWNERS).map((node) => session.readOwner(node)),
    )
    const queue = owners.filter((owner) => owner !== undefined)
    const type = first.kind === 'lock' && queue.length > 0 ? 'fair' : first.kind
    return { ...inspection, type, queue }
  }
}
