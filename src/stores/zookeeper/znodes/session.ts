import { randomUUID } from 'node:crypto'
import { EngineError } from '../../../engine/engine.ts'
import { ZooKeeperError } from '../clients/errors.ts'
import type { SessionValidity, MultiOp, Stat, SessionState, SessionListener } from '../clients/session.ts'
import type { ClientSession } from '../clients/client-session.ts'
import { EphemeralBudget, type PathAllocation } from './ephemeral-budget.ts'
import { rethrowAsUnknownOutcome, toEngineError, withEngineErrors, ignoreCodes } from './errors.ts'
import { SharedListings } from './listings.ts'
import { permitPathPrefix, PermitZnodes } from './permits.ts'
import { reservationPathPrefix, ReservationZnodes } from './reservations.ts'
import { TickZnodes } from './ticks.ts'
import { CounterZnodes } from './counters.ts'
import {
  encodeOwner,
  describeChildren,
  decodeName,
  nodePathPrefix,
  decodeOwner,
  encodeName,
  parseQueueNode,
  pathWithSameSequence,
} from './layout.ts'
import type { NodeSpec, QueueSnapshot, Confirmation, QueueNode } from './types.ts'

const NO_DATA = Buffer.alloc(0)
const GUARANTEED_FRACTION_OF_SESSION_TIMEOUT = 2 / 3
/**
 * The paths of Holdfast's internal nodes. They cannot collide with a lock, because `encodeName` escapes `~`.
 */
const PRESENCE_PATH = '/~processes'
const DATA_ID_PATH = '/~id'
const ZXID_PROBE_PREFIX = '/~writes-'
/** A placeholder with the length of the suffix that the server appends to a sequential node. */
const SEQUENCE_PLACEHOLDER = '0000000000'
/**
 * The error codes that are ignored when reading a presence record, the node that describes a Holdfast
 * process. `NoAuth` occurs when another user created the record with `acl: 'creator'`.
 */
const UNREADABLE_PRESENCE_CODES = ['NoNode', 'NoAuth'] as const

/** The root path on the server, and the options `zookeeper.maxEphemeralBytes` and `clockDrift`. */
export interface ZnodeSessionOptions {
  readonly root?: string
  readonly maxEphemeralBytes?: number | undefined
  /** @defaultValue the largest that the option allows */
  readonly clockDrift?: number | undefined
}

/** Options for `confirmNode`, the write that verifies that a queue node still exists. */
interface ConfirmOptions {
  /** The owner id to write into the node. If it is omitted, the node keeps its current owner. */
  readonly owner?: string | undefined
  /** Whether to issue a fencing token higher than all earlier ones. */
  readonly issueToken: boolean
}

/**
 * The engine's view of one session, in terms of lock names and queue nodes. Each lock is a znode whose ephemeral
 * sequential children form its queue. Requests are executed in the order in which they are sent. Store failures
 * reject with `EngineError`.
 */
export class ZnodeSession {
  /** For how many milliseconds the session is guaranteed to stay alive after a write that commits. */
  readonly validityMs: number
  /** The storage for counters: the count of each latch, and the total number of permits of each semaphore. */
  readonly counters: CounterZnodes
  readonly permits: PermitZnodes
  readonly reservations: ReservationZnodes
  readonly ticks: TickZnodes
  readonly #session: ClientSession
  readonly #listings: SharedListings
  /** The host and pid, stored in each queue node for operators. */
  readonly #processLabel: string
  readonly #root: string
  readonly #clockDrift: number
  readonly #ephemeralBudget: EphemeralBudget

  constructor(
    session: ClientSession,
    processLabel: string,
    { root = '', maxEphemeralBytes, clockDrift = 0.5 }: ZnodeSessionOptions = {},
  ) {
    this.#root = root
    this.#clockDrift = clockDrift
    this.#ephemeralBudget = new EphemeralBudget(root, maxEphemeralBytes)
    this.#session = session
    this.#listings = new SharedListings(session)
    this.#processLabel = processLabel
    const createParent = (path: string): Promise<void> => this.#createParent(path)
    this.counters = new CounterZnodes(session, createParent, this.#ephemeralBudget)
    const toConfirmation = (validity: SessionValidity): Confirmation => this.#toConfirmation(validity)
    this.permits = new PermitZnodes({
      session,
      processLabel,
      createParent,
      toConfirmation,
    })
    this.reservations = new ReservationZnodes(session, createParent)
    this.ticks = new TickZnodes(session)
    this.validityMs = session.timeoutMs * GUARANTEED_FRACTION_OF_SESSION_TIMEOUT
  }

  get state(): SessionState {
    return this.#session.state
  }

  /** Why the session is disconnected. A successful connection clears it. */
  get lastError(): Error | undefined {
    return this.#session.lastError
  }

  listen(listener: SessionListener): () => void {
    return this.#session.listen(listener)
  }

  /**
   * Returns the time from which a lease of `ttlMs` counts. After a pause of this process, `confirmedAtMs` is seconds
   * before the write. A lease that is shorter than `validityMs` may start later by the difference, and still ends
   * before the session can. Its holder allows for drift only during `ttlMs`, so the allowance for the rest is made here.
   */
  leaseStartMs({ sentAtMs, confirmedAtMs }: Confirmation, ttlMs: number): number {
    const spareMs = Math.max(0, this.validityMs - ttlMs) * (1 - this.#clockDrift)
    return Math.min(sentAtMs, confirmedAtMs + spareMs)
  }

  /**
   * Counts a new node's path against the session's `maxEphemeralBytes` limit. Call this before creating the
   * node.
   *
   * @throws EngineError if the limit would be exceeded
   */
  allocate(spec: NodeSpec): PathAllocation {
    return this.#ephemeralBudget.allocate(pathPrefixOf(spec) + SEQUENCE_PLACEHOLDER)
  }

  /**
   * Creates a node at the end of the queue, and lists the queue. After a lost reply, the node can be found by
   * `spec.id`.
   */
  async enqueue(
    spec: NodeSpec,
  ): Promise<Confirmation & { readonly node: QueueNode; readonly queue: QueueSnapshot }> {
    const path = lockPath(spec.name)
    const data = encodeOwner(spec.owner, this.#processLabel)
    const [created, queue] = await this.#retryIfParentMissing(path, () => {
      // Pipeline both requests. The server executes them in order, so the listing shows every predecessor.
      const createReply = this.#session.create(nodePathPrefix(path, spec), data, 'ephemeral-sequential')
      const listing = this.#listings.list(path)
      listing.catch(() => undefined)
      return createReply.then(
        async (result) => [result, await listing.catch(rethrowAsUnknownOutcome)] as const,
      )
    })
    const node = parseQueueNode(created.path)
    if (node === undefined)
      throw new TypeError(`ZooKeeper created ${created.path}, which is not a valid queue node name`)
    return { node, queue, ...this.#toConfirmation(created.validity) }
  }

  /**
   * Creates a node at the same queue position (sequence number) as an existing node, so that both can hold
   * the lock together. Returns undefined if the existing node has been deleted.
   */
  async createBeside(
    spec: NodeSpec,
    siblingNode: QueueNode,
  ): Promise<(Confirmation & { readonly node: QueueNode }) | undefined> {
    const path = pathWithSameSequence(siblingNode, spec)
    const node = parseQueueNode(path)
    const data = encodeOwner(spec.owner, this.#processLabel)
    const result = await ignoreCodes(
      'NoNode',
      this.#session.multi([
        { op: 'check', path: siblingNode.path },
        { op: 'create', path, data, mode: 'ephemeral' },
      ]),
    )
    return result && node && { node, ...this.#toConfirmation(result.validity) }
  }

  /** Lists a lock's queue. With `syncWithLeader`, the list includes all writes committed before this call. */
  async listQueue(name: string, syncWithLeader = false): Promise<QueueSnapshot> {
    const path = lockPath(name)
    const syncReply = syncWithLeader ? this.#session.sync(path) : undefined
    syncReply?.catch(() => undefined)
    const queue = await ignoreCodes('NoNode', this.#listings.list(path))
    if (syncReply !== undefined) await withEngineErrors(syncReply)
    return queue ?? { nodes: [], hasUnrelatedData: false, token: 0 }
  }

  /**
   * Sets a one-time watch for the node's deletion or change. Returns the node's owner and a function that
   * removes the watch, or undefined if the node no longer exists.
   */
  async watch(
    node: QueueNode,
    onChange: () => void,
  ): Promise<{ readonly owner: string; readonly stop: () => void } | undefined> {
    const nodeData = await ignoreCodes('NoNode', this.#session.getData(node.path, onChange))
    if (nodeData === undefined) return undefined
    const stop = (): void => {
      this.#session.unwatch(node.path, onChange)
    }
    return { owner: decodeOwner(nodeData.data, node), stop }
  }

  /** Reads the node's owner id. Returns undefined if the node no longer exists. */
  async readOwner(node: QueueNode): Promise<string | undefined> {
    const nodeData = await ignoreCodes('NoNode', this.#session.getData(node.path))
    return nodeData && decodeOwner(nodeData.data, node)
  }

  /** Returns the node's `ctime` by the server's clock, or undefined if the node no longer exists. */
  async readCreationTime({ path }: QueueNode): Promise<number | undefined> {
    return (await ignoreCodes('NoNode', this.#session.getData(path)))?.stat.ctime
  }

  /**
   * Sends a write that verifies that the node still exists and the session is alive. Returns undefined if the
   * node is gone. The returned fencing `token` is 0 unless `issueToken` is true.
   */
  async confirmNode(
    { path }: QueueNode,
    { owner, issueToken }: ConfirmOptions,
  ): Promise<(Confirmation & { readonly token: number }) | undefined> {
    const nodeOp: MultiOp =
      owner === undefined
        ? { op: 'check', path }
        : { op: 'setData', path, data: encodeOwner(owner, this.#processLabel) }
    const tokenOps = issueToken ? await this.#buildTokenOps(path.slice(0, path.lastIndexOf('/'))) : []
    const result = await ignoreCodes('NoNode', this.#session.multi([nodeOp, ...tokenOps]))
    if (result === undefined) return undefined
    return {
      ...this.#toConfirmation(result.validity),
      token: issueToken ? (result.results.at(-1)?.stat?.mzxid ?? 0) : 0,
    }
  }

  /** Confirms with a write that these nodes exist, and reports those that are missing. */
  async confirmNodes(
    nodes: readonly QueueNode[],
  ): Promise<Confirmation & { readonly missing: ReadonlySet<QueueNode> }> {
    const missing = new Set<QueueNode>()
    for (;;) {
      const remainingNodes = nodes.filter((node) => !missing.has(node))
      try {
        const { validity } = await this.#session.multi(
          remainingNodes.map(({ path }) => ({ op: 'check', path })),
        )
        return { ...this.#toConfirmation(validity), missing }
      } catch (error) {
        // A missing node fails the whole transaction. The error contains the index of that node, so retry
        // without the node.
        const missingIndex =
          error instanceof ZooKeeperError && error.code === 'NoNode' ? error.opIndex : undefined
        const node = remainingNodes[missingIndex ?? -1]
        if (node === undefined) throw toEngineError(error)
        missing.add(node)
        // Find the other missing nodes in one round trip. One transaction for each could outlast the remaining leases.
        const laterNodes = remainingNodes.slice(remainingNodes.indexOf(node) + 1)
        const owners = await Promise.all(laterNodes.map((later) => this.readOwner(later)))
        for (const [index, later] of laterNodes.entries()) if (owners[index] === undefined) missing.add(later)
      }
    }
  }

  /** Deletes a node. Returns false if it was already deleted. */
  async deleteNode({ path }: QueueNode): Promise<boolean> {
    return (await ignoreCodes('NoNode', this.#session.delete(path))) !== undefined
  }

  /** Resets the sequence counter by deleting the lock's znode. The server refuses while the queue still has nodes. */
  async resetSequence(name: string): Promise<void> {
    const path = lockPath(name)
    try {
      await ignoreCodes(['NoNode', 'NotEmpty'], this.#session.delete(path))
    } catch (error) {
      if (!(error instanceof EngineError) || error.kind !== 'refused') throw error
      const reason = `The sequence numbers of ${this.#root}${path} are used up. Delete that node to reset its counter`
      throw new EngineError(`${reason}: ${error.message}`, error)
    }
  }

  /**
   * Describes the znode that stores this lock name: its path and its contents. The text is used in the
   * message of a `WrongTypeError`.
   */
  async describe(name: string): Promise<string> {
    const path = lockPath(name)
    const children = await ignoreCodes('NoNode', this.#session.children(path))
    return `Node '${this.#root}${path}' holds ${describeChildren(children?.names ?? [])}`
  }

  /** Returns a fresh ZooKeeper transaction id (zxid), which it obtains by making a dummy write. */
  async nextZxid(): Promise<number> {
    return (await this.#writeProbe()).czxid
  }

  /** Returns the leader's wall clock in epoch milliseconds, which it obtains by making a dummy write. */
  async readClock(): Promise<number> {
    return (await this.#writeProbe()).ctime
  }

  /** Lists the names of all locks, semaphores and latches that have a znode, and that start with `prefix`. */
  async listNames(prefix = ''): Promise<readonly string[]> {
    const [, children] = await Promise.all([
      ignoreCodes('NoNode', this.#session.sync('/')),
      ignoreCodes('NoNode', this.#session.children('/')),
    ])
    // Filter first, because decoding is slow.
    const znodePrefix = encodeName(prefix)
    const znodeNames = children?.names.filter((znodeName) => znodeName.startsWith(znodePrefix)) ?? []
    return znodeNames.flatMap((znodeName) => decodeName(znodeName) ?? [])
  }

  /** Returns the number of nodes directly below the root, without listing them. */
  async countRootChildren(): Promise<number> {
    return (await ignoreCodes('NoNode', this.#session.getData('/')))?.stat.numChildren ?? 0
  }

  /**
   * Stores the record that describes a running Holdfast client in an ephemeral node, for other processes to
   * read.
   */
  async publishPresence(clientId: string, presenceRecord: string): Promise<void> {
    const path = `${PRESENCE_PATH}/${clientId}`
    const data = Buffer.from(presenceRecord)
    if ((await ignoreCodes('NoNode', this.#session.setData(path, data))) !== undefined) return
    await this.#retryIfParentMissing(PRESENCE_PATH, () => this.#session.create(path, data, 'ephemeral'))
  }

  /** Returns the record that a client stored with `publishPresence`, or undefined if it cannot be read. */
  async readPresence(clientId: string): Promise<string | undefined> {
    const nodeData = await ignoreCodes(
      UNREADABLE_PRESENCE_CODES,
      this.#session.getData(`${PRESENCE_PATH}/${encodeName(clientId)}`),
    )
    return nodeData?.data.toString()
  }

  /** Lists the Holdfast clients that have described themselves with `publishPresence`. */
  async listClients(): Promise<readonly string[]> {
    return (await ignoreCodes(UNREADABLE_PRESENCE_CODES, this.#session.children(PRESENCE_PATH)))?.names ?? []
  }

  async deletePresence(clientId: string): Promise<void> {
    await ignoreCodes('NoNode', this.#session.delete(`${PRESENCE_PATH}/${clientId}`))
  }

  /**
   * Returns an id that identifies this ensemble and root path, and is the same for all sessions. The id is
   * created if it does not exist yet.
   */
  async readDataId(): Promise<string> {
    for (;;) {
      const nodeData = await ignoreCodes('NoNode', this.#session.getData(DATA_ID_PATH))
      if (nodeData !== undefined) return nodeData.data.toString()
      await withEngineErrors(this.#session.ensureRoot())
      const id = Buffer.from(randomUUID())
      await ignoreCodes(['NodeExists', 'NoNode'], this.#session.create(DATA_ID_PATH, id, 'persistent'))
    }
  }

  /** Ends the session, which deletes its ephemeral nodes. Never rejects. */
  close(): Promise<void> {
    return this.#session.close()
  }

  /**
   * Returns a `confirmedAtMs` such that the session is certain to live until `confirmedAtMs + validityMs`.
   * This is normally the time at which the write was sent. If the write keeps the session alive for only a
   * shorter `durationMs`, the result is earlier by the difference.
   */
  #toConfirmation({ sentAtMs, durationMs }: SessionValidity): Confirmation {
    return { sentAtMs, confirmedAtMs: sentAtMs - Math.max(0, this.validityMs - durationMs) }
  }

  /**
   * Builds the transaction operations that issue a fencing token. They rewrite the lock's znode with its
   * current data, and the transaction id (zxid) of that write becomes the token. The write does not wake any
   * waiter.
   */
  async #buildTokenOps(path: string): Promise<readonly MultiOp[]> {
    const nodeData = await ignoreCodes('NoNode', this.#session.getData(path))
    return [{ op: 'setData', path, data: nodeData?.data ?? NO_DATA }]
  }

  /** Creates and deletes a node, and returns its metadata. */
  async #writeProbe(): Promise<Stat> {
    const allocation = this.#ephemeralBudget.allocate(ZXID_PROBE_PREFIX + SEQUENCE_PLACEHOLDER)
    try {
      const result = await this.#retryIfParentMissing('/', () =>
        this.#session.create(ZXID_PROBE_PREFIX, NO_DATA, 'ephemeral-sequential'),
      )
      await ignoreCodes('NoNode', this.#session.delete(result.path))
      return result.stat
    } finally {
      allocation.free()
    }
  }

  /** Runs `work`, and retries it after creating the parent at `path` if that is missing. */
  async #retryIfParentMissing<T>(path: string, work: () => Promise<T>): Promise<T> {
    for (;;) {
      const result = await ignoreCodes('NoNode', work())
      if (result !== undefined) return result
      await this.#createParent(path)
    }
  }

  async #createParent(path: string): Promise<void> {
    if (path === '/') return withEngineErrors(this.#session.ensureRoot())
    try {
      await this.#session.create(path, NO_DATA, 'container')
    } catch (error) {
      if (!(error instanceof ZooKeeperError)) throw error
      // `NoNode` means that the root is missing, so recreate it with its ancestors. An operator may have
      // deleted it, or the server may have removed it if Curator created it as a container node.
      if (error.code === 'NoNode') await this.#createParent('/')
      else if (error.code !== 'NodeExists') throw toEngineError(error)
    }
  }
}

function pathPrefixOf(spec: NodeSpec): string {
  const { name, kind, id } = spec
  if (kind === 'permit') return permitPathPrefix(name, id)
  return kind === 'reservation' ? reservationPathPrefix(spec) : nodePathPrefix(lockPath(name), spec)
}

function lockPath(name: string): string {
  return `/${encodeName(name)}`
}
