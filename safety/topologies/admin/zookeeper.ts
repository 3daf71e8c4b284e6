/** The coordinator's admin client for ZooKeeper. It has its own session and bypasses the proxies. */
import { decodeCounter } from '../../../src/stores/zookeeper/sequential/counter-data.ts'
import { holdersAndWaiters } from '../../../src/engine/model/sequence-queue.ts'
import type { ClientSession } from '../../../src/stores/zookeeper/clients/client-session.ts'
import { ignoreCodes } from '../../../src/stores/zookeeper/znodes/errors.ts'
import { ZnodeSession } from '../../../src/stores/zookeeper/znodes/session.ts'
import type { QueueNode } from '../../../src/stores/zookeeper/znodes/types.ts'
import { fourLetterCommand } from '../../../test/support/zookeeper/server.ts'
import { openTestSession } from '../../../test/support/zookeeper/session.ts'
import type { LockState } from './redis.ts'
import type { Holder, RemainingKey } from '../../history/events.ts'
import { retryFor } from './retry.ts'
import type { AdminClient } from '../topology.ts'
import type { LockSpec } from '../../workloads/lock-specs.ts'

const retry = retryFor(20_000)
const SESSION_TIMEOUT_MS = 30_000
/** The TTL to report for znodes, which never expire. Redis uses the same value for a key without a TTL. */
const NO_TTL = -1

interface Server {
  readonly port: number
}

interface OpenSession {
  readonly session: ClientSession
  readonly znodes: ZnodeSession
}

export class ZookeeperAdmin implements AdminClient {
  readonly #url: string
  readonly #servers: readonly Server[]
  #session: Promise<OpenSession> | undefined
  #isClosed = false

  constructor(url: string, servers: readonly Server[]) {
    this.#url = url
    this.#servers = servers
  }

  async version(): Promise<string> {
    const [server] = this.#servers
    return retry(async () => {
      const reply = await fourLetterCommand(server?.port ?? 0, 'envi')
      const version = /^zookeeper\.version=([\d.]+)/m.exec(reply)?.[1]
      if (version === undefined) throw new Error(`ZooKeeper reports no version: ${reply}`)
      return `ZooKeeper ${version}`
    })
  }

  /** Does nothing: a session is opened on demand. */
  dropStaleConnection(): Promise<void> {
    return Promise.resolve()
  }

  async snapshot(spec: LockSpec): Promise<LockState> {
    // Commit a transaction without writes first, to rule out stale reads. A former leader still answers reads
    // and `sync` until it learns of the new leader, but it cannot commit.
    const { session } = await this.#open()
    await ignoreCodes('NoNode', session.multi([{ op: 'check', path: '/' }]))
    const { holding, waiting } = await this.#readQueue(spec)
    const queue = spec.kind === 'fair' ? await this.#readHolderFields(waiting) : []
    const fields =
      spec.kind === 'permits' ? holding.map(({ id }) => id) : await this.#readHolderFields(holding)
    return { holders: fields.map((field): Holder => ({ field, count: 1 })), queue }
  }

  forceRelease(spec: LockSpec): Promise<readonly string[]> {
    // An attempt that got no reply may still have removed holders, so collect the holders across all retries.
    const removedHolderFields = new Set<string>()
    return retry(async () => {
      const { holders } = await this.snapshot(spec)
      for (const { field } of holders) removedHolderFields.add(field)
      const { znodes } = await this.#open()
      const { holding } = await this.#readQueue(spec)
      for (const node of holding) {
        const [field] = spec.kind === 'permits' ? [node.id] : await this.#readHolderFields([node])
        // Delete only the holders that were read above. A caller that got the lock after that read keeps its
        // znode.
        if (field !== undefined && removedHolderFields.has(field)) await znodes.deleteNode(node)
      }
      return [...removedHolderFields]
    })
  }

  /** Does nothing. On ZooKeeper, faults use the proxies to close connections. */
  killConnections(): Promise<void> {
    return Promise.resolve()
  }

  /** Lists the remaining znodes as if they were Redis keys, so that one leftover check serves all stores. */
  async keys(): Promise<RemainingKey[]> {
    return retry(async () => {
      const { znodes } = await this.#open()
      const names = (await znodes.listNames()).filter((name) => !name.startsWith('~'))
      const remainingKeys: RemainingKey[] = []
      for (const name of names) {
        const { nodes } = await znodes.listQueue(name, true)
        for (const { path } of nodes) remainingKeys.push({ key: path.slice(1), ttlMs: NO_TTL })
        for (const { id } of await znodes.permits.list(name))
          remainingKeys.push({ key: `permit ${id} of ${name}`, ttlMs: NO_TTL })
        for (const kind of ['latch', 'permits'] as const) {
          const { value } = decodeCounter({
            ...(await znodes.counters.read(name, kind)),
            hasUnrelatedData: false,
          })
          if (value?.kind === 'count')
            remainingKeys.push({ key: name, ttlMs: NO_TTL, value: String(value.count) })
        }
      }
      return remainingKeys
    })
  }

  /** Returns an empty list. A ZooKeeper watch ends with its session, so none can be left over. */
  channels(): Promise<readonly string[]> {
    return Promise.resolve([])
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const openSession = await this.#session?.catch(() => undefined)
    await openSession?.znodes.close()
  }

  /**
   * Splits a lock's nodes into holders and waiters. A semaphore may briefly have more nodes than permits
   * while requests race. Only the oldest nodes, up to the permit limit, count as holders.
   */
  async #readQueue({
    kind,
    name,
    permits,
  }: LockSpec): Promise<{ readonly holding: readonly QueueNode[]; readonly waiting: readonly QueueNode[] }> {
    const { znodes } = await this.#open()
    if (kind === 'permits') {
      const permitNodes = [...(await znodes.permits.list(name))].sort((a, b) => (a.sequence - b.sequence) | 0)
      return { holding: permitNodes.slice(0, permits), waiting: permitNodes.slice(permits) }
    }
    return holdersAndWaiters((await znodes.listQueue(name, true)).nodes)
  }

  /**
   * Reads the owner ID stored in each znode, in the format that Redis uses for a lock's holders. Znodes that
   * no longer exist are skipped.
   */
  async #readHolderFields(nodes: readonly QueueNode[]): Promise<readonly string[]> {
    const { znodes } = await this.#open()
    const owners = await Promise.all(nodes.map((node) => znodes.readOwner(node)))
    return owners.flatMap((owner, i) => {
      if (owner === undefined) return []
      return nodes[i]?.kind === 'write' ? `${owner}:write` : owner
    })
  }

  async #open(): Promise<OpenSession> {
    const openSession = await this.#session?.catch(() => undefined)
    if (openSession !== undefined && openSession.session.state !== 'ended') return openSession
    // A snapshot that is still running would otherwise wait for the stopped servers, once for each lock.
    if (this.#isClosed) throw new Error('the admin client is closed')
    this.#session = openTestSession(this.#url, { timeoutMs: SESSION_TIMEOUT_MS }).then((session) => ({
      session,
      znodes: new ZnodeSession(session, ''),
    }))
    return this.#session
  }
}
