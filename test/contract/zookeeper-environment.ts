import { setTimeout as sleep } from 'node:timers/promises'
import { vi } from 'vitest'
import { connect, type HoldfastOptions } from '../../src/index.ts'
import { newDelivery, type Delivery } from '../../src/engine/engine.ts'
import { ZooKeeperEngine } from '../../src/stores/zookeeper/engine.ts'
import { decodeCounter } from '../../src/stores/zookeeper/sequential/counter-data.ts'
import { holdersAndWaiters, type QueueEntryKind } from '../../src/engine/model/sequence-queue.ts'
import { withoutExpired } from '../../src/engine/model/state.ts'
import type { Operation } from '../../src/engine/operations.ts'
import type { ClientSession } from '../../src/stores/zookeeper/clients/client-session.ts'
import { encodeName } from '../../src/stores/zookeeper/znodes/layout.ts'
import { ZnodeSession } from '../../src/stores/zookeeper/znodes/session.ts'
import type { CounterKind } from '../../src/stores/zookeeper/znodes/counters.ts'
import type { DatabaseServer } from '../support/databases/server.ts'
import { eventually } from '../support/eventually.ts'
import { openTestSession } from '../support/zookeeper/session.ts'
import { closeAfterTest, type LockKind, type StoredEntry, type Environment } from './harness.ts'

/** The names of unrelated child nodes under a lock's znode. */
const UNRELATED_NODES = { list: 'theirs', hash: 'item:42' }
const FOREVER_MS = -1
const KINDS = ['lock', 'read', 'write'] as const

/** Starts ZooKeeper and returns an environment in which each Holdfast has its own session. */
export async function zookeeperEnvironment(
  start: () => Promise<Pick<DatabaseServer, 'url' | 'stop'>>,
  defaults: HoldfastOptions = {},
): Promise<Environment> {
  const server = await start()
  const admin = new AdminClient(await openTestSession(server.url, { timeoutMs: 30_000 }))
  const engines = new EngineSpy(new URL(server.url).host)
  const env: Environment = {
    server: undefined,
    holdfast: async (options) => closeAfterTest(env, await connect(server.url, { ...defaults, ...options })),
    now: () => performance.now(),
    advance: async (ms) => {
      await sleep(ms)
    },
    until: eventually,
    settled: (promise) => promise,
    operationCount: () => Promise.resolve(engines.operations),
    read: (name) => admin.read(name, engines),
    writeUnrelatedData: (name, type) => admin.store(name, type),
    steal: (name, owner, options) => admin.steal(name, owner, options),
    remove: (name) => admin.clear(name),
    // A queue node has no TTL to remove.
    persist: () => Promise.resolve(),
    [Symbol.asyncDispose]: async () => {
      await admin.close()
      await server.stop()
    },
  }
  return env
}

/** A separate session for inspecting and changing znodes without Holdfast. */
class AdminClient {
  readonly #session: ClientSession
  readonly #adapter: ZnodeSession
  /** The expiry of each hold that `steal` created. */
  readonly #expiryByOwner = new Map<string, number>()

  constructor(session: ClientSession) {
    this.#session = session
    this.#adapter = new ZnodeSession(session, 'elsewhere 1')
  }

  async read(name: string, engines: EngineSpy): Promise<StoredEntry | undefined> {
    const queue = await this.#adapter.listQueue(name, true)
    if (queue.hasUnrelatedData) {
      const { names } = await this.#session.children(`/${encodeName(name)}`)
      const kind = (['latch', 'permits'] as const).find((one) => names.includes(one))
      if (kind !== undefined) return this.#readCounter(name, kind)
      if (names.includes(UNRELATED_NODES.list)) return { value: ['theirs'], ttlMs: FOREVER_MS }
      return { value: { 'item:42': '3' }, ttlMs: FOREVER_MS }
    }
    const { holding } = holdersAndWaiters(queue.nodes)
    const [first] = holding
    if (first === undefined) return undefined
    const owners = await Promise.all(holding.map((node) => this.#adapter.readOwner(node)))
    const holds = await engines.inspectHolds(name, owners[0] ?? '')
    const value: Record<string, unknown> = first.kind === 'lock' ? {} : { mode: first.kind }
    holding.forEach(({ kind }, i) => {
      const owner = owners[i]
      if (owner !== undefined) value[kind === 'write' ? `${owner}:write` : owner] = holds?.counts[kind] ?? 1
    })
    const endMs = this.#expiryByOwner.get(owners[0] ?? '')
    return { value, ttlMs: holds?.ttlMs ?? (endMs === undefined ? FOREVER_MS : endMs - performance.now()) }
  }

  async store(name: string, type: 'list' | 'hash'): Promise<void> {
    const path = `/${encodeName(name)}`
    await this.#session.create(path, Buffer.alloc(0), 'container').catch(() => undefined)
    await this.#session.create(`${path}/${UNRELATED_NODES[type]}`, Buffer.from('3'), 'persistent')
    await this.#clearQueue(name)
  }

  async steal(
    name: string,
    owner: string,
    { kind, ttlMs }: { kind: LockKind; ttlMs: number },
  ): Promise<void> {
    await this.clear(name)
    const id = crypto.randomUUID()
    const { node } = await this.#adapter.enqueue({ name, owner, id, kind: queueEntryKindOf(kind) })
    this.#expiryByOwner.set(owner, performance.now() + ttlMs)
    if (ttlMs < 2 ** 31)
      setTimeout(() => void this.#adapter.deleteNode(node).catch(() => undefined), ttlMs).unref()
  }

  async clear(name: string): Promise<void> {
    const path = `/${encodeName(name)}`
    await this.#clearQueue(name)
    for (const child of Object.values(UNRELATED_NODES))
      await this.#session.delete(`${path}/${child}`).catch(() => undefined)
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  async #readCounter(name: string, kind: CounterKind): Promise<StoredEntry | undefined> {
    const stored = decodeCounter(await this.#adapter.counters.read(name, kind))
    const { value, expiresAtMs } = withoutExpired(stored, Date.now())
    if (value?.kind !== 'count') return undefined
    return {
      value: String(value.count),
      ttlMs: expiresAtMs === Infinity ? FOREVER_MS : expiresAtMs - Date.now(),
    }
  }

  async #clearQueue(name: string): Promise<void> {
    const { nodes } = await this.#adapter.listQueue(name, true)
    await Promise.all(nodes.map((node) => this.#adapter.deleteNode(node)))
  }
}

function queueEntryKindOf(kind: LockKind): QueueEntryKind {
  // A read lock is stolen by a writer.
  return kind === 'read' || kind === 'write' ? 'write' : 'lock'
}

/**
 * Spies on all ZooKeeper engines in this process. Lease times are local to the holder's engine, so only that
 * engine can report them.
 */
class EngineSpy {
  operations = 0
  /** The engines by the client id that prefixes their owner ids. */
  readonly #byClient = new Map<string, ZooKeeperEngine>()
  readonly #ownOperations = new WeakSet<Operation>()
  /** Queued owners. Their release only removes a queue node, so it does not count as an operation. */
  readonly #queued = new Set<string>()

  /** Only the operations on `host` count, because an engine from the worker's previous file may still be retrying. */
  constructor(host: string) {
    // The mock below calls the original method with the correct `this`.
    const { value: execute } = Object.getOwnPropertyDescriptor(ZooKeeperEngine.prototype, 'execute') as {
      value: (this: ZooKeeperEngine, operation: Operation, delivery: Delivery) => Promise<unknown>
    }
    const count = (operation: Operation): void => {
      const undone =
        'owner' in operation && operation.op.endsWith('.release') && this.#queued.has(operation.owner)
      if (!operation.op.startsWith('presence.') && !this.#ownOperations.has(operation) && !undone)
        this.operations += 1
    }
    const [byClient, queued] = [this.#byClient, this.#queued]
    vi.spyOn(ZooKeeperEngine.prototype, 'execute').mockImplementation(async function (
      this: ZooKeeperEngine,
      operation,
      delivery,
    ) {
      if ('owner' in operation) byClient.set(clientOf(operation.owner), this)
      if (this.endpoint.address.includes(host)) count(operation)
      const reply = (await execute.call(this, operation, delivery)) as { outcome?: string }
      if ('owner' in operation && reply.outcome === 'queued') queued.add(operation.owner)
      else if ('owner' in operation && reply.outcome === 'granted') queued.delete(operation.owner)
      return reply as never
    })
  }

  /** Returns the TTL and hold counts that the owner's engine reports. */
  async inspectHolds(
    name: string,
    owner: string,
  ): Promise<{ ttlMs: number; counts: Partial<Record<QueueEntryKind, number>> } | undefined> {
    const engine = this.#byClient.get(clientOf(owner))
    const counts: Partial<Record<QueueEntryKind, number>> = {}
    let ttlMs = -1
    for (const kind of engine?.connected === true ? KINDS : []) {
      const operation = { op: `${kind}.inspect`, name } as const
      this.#ownOperations.add(operation)
      // The engine may already be closed.
      const seen = await engine?.execute(operation, newDelivery()).catch(() => undefined)
      if (seen?.outcome !== 'held' || !seen.holders.has(owner) || seen.ttlMs < 0) continue
      counts[kind] = seen.holders.get(owner) ?? 0
      ttlMs = Math.max(ttlMs, seen.ttlMs)
    }
    return ttlMs < 0 ? undefined : { ttlMs, counts }
  }
}

function clientOf(owner: string): string {
  return owner.slice(0, owner.indexOf(':'))
}
