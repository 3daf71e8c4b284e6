import type {
  NodeSpec,
  PermitQueue,
  ReservationStore,
  ReservationData,
  QueueNode,
  StoredReservation,
} from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { ignoreCodes } from './errors.js'
import { nodePathPrefix, encodeName, parseQueueNode } from './layout.js'

/**
 * The suffix that replaces the sequence number in the name of a reservation node that must not block anyone.
 * Curator sorts nodes by the text after `lock-`, so this suffix puts the node at the end of the queue.
 */
const SORTS_LAST_SUFFIX = 'last'
const LAST_SEQUENCE_NUMBER = 2 ** 31 - 1
const RESERVATION_NAME_PATTERN = /^_c_([\da-f-]{36})-reserved-lock-(-?\d+|last)$/
/**
 * Matches the data of a reservation node: id, waitedMs, permits and ttlMs. A negative `permits` means that
 * the reservation is suspended, and blocks no other waiter.
 */
const RESERVATION_DATA_PATTERN = /^(\S+) (\d+) (-?\d+) (\d+)$/

/**
 * Stores reservations, which set permits aside for a long-waiting caller, as children of the semaphore's
 * `locks` znode. Apache Curator clients queue under that znode to acquire a permit. A node's data is `id
 * waitedMs permits ttlMs`. Older Holdfast versions ignore these nodes.
 */
export class ReservationZnodes implements ReservationStore {
  readonly #session: Session
  readonly #createParent: (path: string) => Promise<void>

  constructor(session: Session, createParent: (path: string) => Promise<void>) {
    this.#session = session
    this.#createParent = createParent
  }

  async list(
    name: string,
    { fresh, onChange }: Parameters<ReservationStore['list']>[1] = {},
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

  async read(node: QueueNode): Promise<StoredReservation | undefined> {
    const nodeData = await ignoreCodes('NoNode', this.#session.getData(node.path))
    if (nodeData === undefined) return undefined
    // A node whose data does not parse counts as expired, and reserves nothing.
    const [, id = '', ...numbers] = RESERVATION_DATA_PATTERN.exec(nodeData.data.toString()) ?? []
    const [waitedMs = 0, permits = 0, ttlMs = 0] = numbers.map(Number)
    return { node, version: nodeData.stat.version, id, waitedMs, permits, ttlMs }
  }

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

  async update({ path }: QueueNode, data: ReservationData): Promise<boolean> {
    if (path.endsWith(SORTS_LAST_SUFFIX) !== data.permits <= 0) return false
    return (await ignoreCodes('NoNode', this.#session.setData(path, encodeReservation(data)))) !== undefined
  }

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
