import type { Clock } from '../../../util/clock.ts'
import { recordSend, type Delivery } from '../../../engine/delivery.ts'
import { EngineError, joinWrites } from '../../../engine/engine.ts'
import { holdersAndWaiters, type QueueEntryKind } from '../../../engine/model/sequence-queue.ts'
import type { InspectReply, DescribeLockReply } from '../../../engine/operations.ts'
import type { LocalEntries } from './local-entries.ts'
import { isWrongType, remainingMs, UNKNOWN_TTL_MS, beginWrite, type QueueDependencies } from './shared.ts'
import type { SessionManager } from './session-manager.ts'
import type { QueueNode } from '../znodes/types.ts'

const MAX_LISTED_OWNERS = 100

/** Describes a semaphore for a lock listing, with its permits as the holders. */
function describePermits(permits: readonly QueueNode[]): DescribeLockReply {
  const holders = new Map(permits.slice(0, MAX_LISTED_OWNERS).map(({ id }) => [id, 1]))
  if (holders.size === 0) return { outcome: 'none' }
  return { outcome: 'held', type: 'permits', ttlMs: UNKNOWN_TTL_MS, holders, queue: [] }
}

/** The operations that need no queue node of their own: inspection, forced release and token queries. */
export class QueueInspector {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #entries: LocalEntries

  constructor({ clock, sessions, entries }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#entries = entries
  }

  /** Returns the holders of a lock and its remaining time. */
  async inspect(name: string, kind: QueueEntryKind, delivery: Delivery): Promise<InspectReply> {
    const session = await this.#sessions.ready(delivery)
    const queue = await session.listQueue(name, true)
    if (isWrongType(queue, kind)) return { outcome: 'wrongType' }
    const holderNodes = holdersAndWaiters(queue.nodes).holding.filter((node) => node.kind === kind)
    const owners = await Promise.all(holderNodes.map((node) => session.readOwner(node)))
    const holders = new Map<string, number>()
    let expiresAtMs = 0
    holderNodes.forEach((node, i) => {
      const owner = owners[i]
      if (owner === undefined) return
      const entry = this.#entries.find({ name, kind, owner })
      holders.set(owner, entry?.count ?? 1)
      // Report the latest expiry of all holders. Only this process's expiry times are known, so a holder in
      // another process counts as never expiring.
      expiresAtMs = Math.max(expiresAtMs, entry?.expiresAtMs ?? Infinity)
    })
    if (holders.size === 0) return { outcome: 'free' }
    return { outcome: 'held', ttlMs: remainingMs({ expiresAtMs }, this.#clock.now()), holders }
  }

  /**
   * Force-releases the lock by deleting the queue nodes of these owners, even if they belong to other
   * processes.
   */
  async force(
    name: string,
    { kind, owners }: { readonly kind: QueueEntryKind; readonly owners: readonly string[] },
    delivery: Delivery,
  ): Promise<'freed' | 'none' | 'wrongType'> {
    const session = await this.#sessions.ready(delivery)
    const queue = await session.listQueue(name, true)
    if (isWrongType(queue, kind)) return 'wrongType'
    const { holding: holderNodes } = holdersAndWaiters(queue.nodes)
    // Do not force-release the read lock while the write lock is held. Any read lock then belongs to the
    // writer itself.
    if (holderNodes.some((node) => node.kind === 'write') && kind === 'read') return 'none'
    const nodes = holderNodes.filter((node) => node.kind === kind)
    const nodeOwners = await Promise.all(nodes.map((node) => session.readOwner(node)))
    beginWrite(delivery, this.#clock)
    const deletionResults = await joinWrites(
      nodes
        .filter((_, i) => owners.some((owner) => owner === nodeOwners[i]))
        .map((node) => session.deleteNode(node)),
    )
    return deletionResults.includes(true) ? 'freed' : 'none'
  }

  /**
   * Returns the last fencing token issued for a lock. Returns 0 if the lock's znode was deleted after that
   * token was issued.
   */
  async readToken(name: string, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    return (await session.listQueue(name, true)).token
  }

  /**
   * Checks that all future fencing tokens will exceed `minimumToken`, and throws otherwise. Despite its name,
   * this method raises nothing: tokens are ZooKeeper transaction ids, which a client cannot set. Returns the
   * current transaction id.
   */
  async raiseToken(name: string, minimumToken: number, delivery: Delivery): Promise<number> {
    const session = await this.#sessions.ready(delivery)
    recordSend(delivery, this.#clock.now())
    const token = await session.nextZxid()
    if (token >= minimumToken) return token
    throw new EngineError(
      `the fencing tokens of '${name}' are ZooKeeper transaction ids (currently ${String(token)}), ` +
        `which cannot be raised to ${String(minimumToken)}. Stop all holders and lower the guards' floors instead: see docs/reference/tokens.md in the holdfast package`,
      { kind: 'refused', outcome: 'not-applied' },
    )
  }

  /** Returns the type, holders and waiters of whatever object has this name. */
  async inspectAny(name: string, delivery: Delivery): Promise<DescribeLockReply> {
    const session = await this.#sessions.ready(delivery)
    const snapshot = await session.listQueue(name, true)
    const { holding: holderNodes, waiting: waiterNodes } = holdersAndWaiters(snapshot.nodes)
    const [firstHolder] = holderNodes
    if (snapshot.hasUnrelatedData) return describePermits(await session.permits.list(name))
    if (firstHolder === undefined || firstHolder.kind === 'permit' || firstHolder.kind === 'reservation')
      return { outcome: 'none' }
    const inspection = await this.inspect(name, firstHolder.kind, delivery)
    if (inspection.outcome !== 'held') return { outcome: 'none' }
    const owners = await Promise.all(
      waiterNodes.slice(0, MAX_LISTED_OWNERS).map((node) => session.readOwner(node)),
    )
    const queue = owners.filter((owner) => owner !== undefined)
    const type = firstHolder.kind === 'lock' && queue.length > 0 ? 'fair' : firstHolder.kind
    return { ...inspection, type, queue }
  }
}
