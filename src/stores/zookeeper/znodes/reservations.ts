import type { ClientSession } from '../clients/client-session.ts'
import { ignoreCodes } from './errors.ts'
import { nodePathPrefix, encodeName, parseQueueNode } from './layout.ts'
import type { NodeSpec, QueueNode } from './types.ts'
import type { ReservationSet } from '../../../engine/operations.ts'

/**
 * The suffix that replaces the sequence number in the name of a reservation node that must not block anyone.
 * Curator sorts nodes by the text after `lock-`, so this suffix puts the node at the end of the queue.
 */
const SORTS_LAST_SUFFIX = 'last'
const LAST_SEQUENCE_NUMBER = 2 ** 31 - 1
const RESERVATION_NAME_PATTERN = /^_c_([\da-f-]{36})-reserved-lock-(-?\d+|last)$/
/** Matches the data of a reservation node: id, waitedMs, permits and ttlMs. */
const RESERVATION_DATA_PATTERN = /^(\S+) (\d+) (\d+) (\d+)$/

/** The fields of a `ReservationSet` operation that are stored in the reservation's node. */
type ReservationData = Pick<ReservationSet, 'id' | 'waitedMs' | 'permits' | 'ttlMs'>

/** A reservation read from its node. */
export interface StoredReservation extends ReservationData {
  readonly node: QueueNode
  /** The node's data version, which changes with each refresh. */
  readonly version: number
}

/** The nodes in a semaphore's queue, in sequence order. */
export interface PermitQueue {
  readonly reservations: readonly QueueNode[]
  /**
   * The queue nodes of waiters that use another library, such as Apache Curator. The first Curator waiter
   * also has a permit node, although it does not hold that permit yet.
   */
  readonly otherWaiters: readonly QueueNode[]
}

/**
 * Stores reservations, which set permits aside for a long-waiting caller, as children of the semaphore's
 * `locks` znode. Apache Curator clients queue under that znode to acquire a permit. A node's data is `id
 * waitedMs permits ttlMs`. A reservation with `permits` of 0 does not block the queue.
 */
export class ReservationZnodes {
  readonly #session: ClientSession
  readonly #createParent: (path: string) => Promise<void>

  constructor(session: ClientSession, createParent: (path: string) => Promise<void>) {
    this.#session = session
    this.#createParent = createParent
  }

  /**
   * Lists the semaphore's queue. With `fresh`, the list reflects all earlier writes. `onChange` is called once, when a
   * node is created or deleted.
   */
  async list(
    name: string,
    { fresh, onChange }: { readonly fresh?: boolean; readonly onChange?: (() => void) | undefined } = {},
  ): Promise<PermitQueue> {
    const path = queuePath(name)
    const [, children] = await Promise.all([
      fresh === true ? ignoreCodes('NoNode', this.#session.sync('/')) : undefined,
      ignoreCodes('NoNode', this.#session.children(path, onChange)),
    ])
    const nodes = (children?.names ?? []).flatMap((child) => parseQueueChild(`${path}/${child}`) ?? [])
    nodes.sort((left, right) => left.sequence - right.sequence || (left.id < right.id ? -1 : 1))
    return {
      reservations: nodes.filter(({ kind }) => kind === 'reservation'),
      otherWaiters: nodes.filter(({ kind }) => kind !== 'reservation'),
    }
  }

  /** Reads a reservation. Returns undefined if its node no longer exists. */
  async read(node: QueueNode): Promise<StoredReservation | undefined> {
    const nodeData = await ignoreCodes('NoNode', this.#session.getData(node.path))
    if (nodeData === undefined) return undefined
    // A node whose data does not parse counts as expired, and reserves nothing.
    const [, id = '', ...numbers] = RESERVATION_DATA_PATTERN.exec(nodeData.data.toString()) ?? []
    const [waitedMs = 0, permits = 0, ttlMs = 0] = numbers.map(Number)
    return { node, version: nodeData.stat.version, id, waitedMs, permits, ttlMs }
  }

  /** Creates a node at the end of the queue. After a lost reply, the node can be found by `spec.id`. */
  async create(spec: NodeSpec, data: ReservationData): Promise<QueueNode> {
    const blocksOtherWaiters = data.permits > 0
    const path = reservationPathPrefix(spec) + (blocksOtherWaiters ? '' : SORTS_LAST_SUFFIX)
    for (;;) {
      const createReply = this.#session.create(
        path,
        encodeReservation(data),
        blocksOtherWaiters ? 'ephemeral-sequential' : 'ephemeral',
      )
      const createResult = await ignoreCodes('NoNode', createReply)
      const node = createResult && parseQueueChild(createResult.path)
      if (node !== undefined) return node
      await this.#createParent(`/${encodeName(spec.name)}`)
      await this.#createParent(queuePath(spec.name))
    }
  }

  /**
   * Updates a reservation's data. Returns false if the caller must create a new node instead, because the
   * node was deleted or needs a different name. The name shows whether the reservation blocks other waiters,
   * which it does only while `permits` is positive.
   */
  async update({ path }: QueueNode, data: ReservationData): Promise<boolean> {
    if (path.endsWith(SORTS_LAST_SUFFIX) !== (data.permits === 0)) return false
    return (await ignoreCodes('NoNode', this.#session.setData(path, encodeReservation(data)))) !== undefined
  }

  /** Deletes a reservation unless it has been updated since it was read. */
  async deleteIfUnchanged({ node, version }: StoredReservation): Promise<void> {
    await ignoreCodes(['NoNode', 'BadVersion'], this.#session.delete(node.path, version))
  }
}

/** Returns the path of a new reservation node without its sequence number. */
export function reservationPathPrefix(spec: NodeSpec): string {
  return nodePathPrefix(queuePath(spec.name), spec)
}

function queuePath(name: string): string {
  return `/${encodeName(name)}/locks`
}

function parseQueueChild(path: string): QueueNode | undefined {
  const [, id, suffix] = RESERVATION_NAME_PATTERN.exec(path.slice(path.lastIndexOf('/') + 1)) ?? []
  if (id === undefined) return parseQueueNode(path)
  return {
    id,
    kind: 'reservation',
    sequence: suffix === SORTS_LAST_SUFFIX ? LAST_SEQUENCE_NUMBER : Number(suffix),
    path,
  }
}

function encodeReservation({ id, waitedMs, permits, ttlMs }: ReservationData): Buffer {
  return Buffer.from([id, waitedMs, permits, ttlMs].join(' '))
}
