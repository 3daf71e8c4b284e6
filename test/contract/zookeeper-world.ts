import { setTimeout as sleep } from 'node:timers/promises'
import { vi } from 'vitest'
import { Holdfast, type HoldfastOptions } from '../../src/index.js'
import { newDelivery, type Delivery } from '../../src/engine/engine.js'
import { ZooKeeperEngine } from '../../src/stores/zookeeper/engine.js'
import type { SessionAdapter } from '../../src/stores/zookeeper/sequential/adapter.js'
import { decodeCounter, type CounterKind } from '../../src/stores/zookeeper/sequential/counter-data.js'
import { holdersAndWaiters, type QueueEntryKind } from '../../src/engine/model/sequence-queue.js'
import { withoutExpired } from '../../src/engine/model/state.js'
import type { Operation } from '../../src/engine/operations.js'
import type { Session } from '../../src/stores/zookeeper/clients/session.js'
import { encodeName } from '../../src/stores/zookeeper/znodes/layout.js'
import { ZnodeSession } from '../../src/stores/zookeeper/znodes/session.js'
import type { DatabaseServer } from '../support/databases/server.js'
import { eventually } from '../support/eventually.js'
import { openAt } from '../support/zookeeper/session.js'
import { closeLater, type Kind, type Stored, type World } from './world.js'

/** What another program has stored below the name. */
const THEIRS = { list: 'theirs', hash: 'item:42' }
const FOREVER_MS = -1
const KINDS = ['lock', 'read', 'write'] as const

/** A real ensemble, on which every Holdfast has a session of its own. */
export async function zookeeperWorld(
  start: () => Promise<DatabaseServer>,
  usual: HoldfastOptions = {},
): Promise<World> {
  const server = await start()
  const view = new View(await openAt(server.url, { timeoutMs: 30_000 }))
  const engines = new Engines()
  const world: World = {
    server: undefined,
    prepare: () => Promise.resolve(),
    holdfast: async (options) =>
      closeLater(world, await Holdfast.connect(server.url, { ...usual, ...options })),
    now: () => performance.now(),
    pass: async (ms) => {
      await sleep(ms)
    },
    until: eventually,
    settled: (promise) => promise,
    operations: () => Promise.resolve(engines.operations),
    read: (name) => view.read(name, engines),
    storeData: (name, type) => view.store(name, type),
    take: (name, owner, terms) => view.take(name, owner, terms),
    remove: (name) => view.clear(name),
    // A place has no time of its own that could be taken from it.
    persist: () => Promise.resolve(),
    end: async () => {
      await view.close()
      await server.stop()
    },
  }
  return world
}

/** Another program, with a session of its own. */
class View {
  readonly #session: Session
  readonly #line: SessionAdapter
  /** When others than the Holdfasts of this process end what they hold. */
  readonly #ends = new Map<string, number>()

  constructor(session: Session) {
    this.#session = session
    this.#line = new ZnodeSession(session, 'elsewhere 1')
  }

  async read(name: string, engines: Engines): Promise<Stored | undefined> {
    const line = await this.#line.listQueue(name, true)
    if (line.hasUnrelatedData) {
      const { names } = await this.#session.children(`/${encodeName(name)}`)
      const kind = (['latch', 'permits'] as const).find((one) => names.includes(one))
      if (kind !== undefined) return this.#readNumber(name, kind)
      if (names.includes(THEIRS.list)) return { value: ['theirs'], ttlMs: FOREVER_MS }
      return { value: { 'item:42': '3' }, ttlMs: FOREVER_MS }
    }
    const { holding } = holdersAndWaiters(line.nodes)
    const [first] = holding
    if (first === undefined) return undefined
    const owners = await Promise.all(holding.map((place) => this.#line.readOwner(place)))
    const told = await engines.survey(name, owners[0] ?? '')
    const value: Record<string, unknown> = first.kind === 'lock' ? {} : { mode: first.kind }
    holding.forEach(({ kind }, i) => {
      const owner = owners[i]
      if (owner !== undefined) value[kind === 'write' ? `${owner}:write` : owner] = told?.counts[kind] ?? 1
    })
    const endMs = this.#ends.get(owners[0] ?? '')
    return { value, ttlMs: told?.ttlMs ?? (endMs === undefined ? FOREVER_MS : endMs - performance.now()) }
  }

  async store(name: string, type: 'list' | 'hash'): Promise<void> {
    const path = `/${encodeName(name)}`
    await this.#session.create(path, Buffer.alloc(0), 'container').catch(() => undefined)
    await this.#session.create(`${path}/${THEIRS[type]}`, Buffer.from('3'), 'persistent')
    await this.#clearPlaces(name)
  }

  async take(name: string, owner: string, { kind, ttlMs }: { kind: Kind; ttlMs: number }): Promise<void> {
    await this.clear(name)
    const id = crypto.randomUUID()
    const { node: place } = await this.#line.enqueue({ name, owner, id, kind: placeKindOf(kind) })
    this.#ends.set(owner, performance.now() + ttlMs)
    if (ttlMs < 2 ** 31)
      setTimeout(() => void this.#line.deleteNode(place).catch(() => undefined), ttlMs).unref()
  }

  async clear(name: string): Promise<void> {
    const path = `/${encodeName(name)}`
    await this.#clearPlaces(name)
    for (const theirs of Object.values(THEIRS))
      await this.#session.delete(`${path}/${theirs}`).catch(() => undefined)
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  async #readNumber(name: string, kind: CounterKind): Promise<Stored | undefined> {
    const stored = decodeCounter(await this.#line.counters.read(name, kind))
    const { value, expiresAtMs } = withoutExpired(stored, Date.now())
    if (value?.kind !== 'count') return undefined
    return {
      value: String(value.count),
      ttlMs: expiresAtMs === Infinity ? FOREVER_MS : expiresAtMs - Date.now(),
    }
  }

  async #clearPlaces(name: string): Promise<void> {
    const { nodes: places } = await this.#line.listQueue(name, true)
    await Promise.all(places.map((place) => this.#line.deleteNode(place)))
  }
}

function placeKindOf(kind: Kind): QueueEntryKind {
  // Readers are robbed by a writer.
  return kind === 'read' || kind === 'write' ? 'write' : 'lock'
}

/** All engines of this process. What they hold ends by their own clock, so only they can say when. */
class Engines {
  operations = 0
  /** By what the owners of their locks begin with. */
  readonly #byClient = new Map<string, ZooKeeperEngine>()
  readonly #asked = new WeakSet<Operation>()
  /** Whoever had to stand in line takes the place back by a release, which nobody has asked for. */
  readonly #queued = new Set<string>()

  constructor() {
    // Called with the engine that it belongs to, further down.
    const { value: execute } = Object.getOwnPropertyDescriptor(ZooKeeperEngine.prototype, 'execute') as {
      value: (this: ZooKeeperEngine, operation: Operation, delivery: Delivery) => Promise<unknown>
    }
    const count = (operation: Operation): void => {
      const undone =
        'owner' in operation && operation.op.endsWith('.release') && this.#queued.has(operation.owner)
      if (!operation.op.startsWith('presence.') && !this.#asked.has(operation) && !undone)
        this.operations += 1
    }
    const [byClient, queued] = [this.#byClient, this.#queued]
    vi.spyOn(ZooKeeperEngine.prototype, 'execute').mockImplementation(async function (
      this: ZooKeeperEngine,
      operation,
      delivery,
    ) {
      if ('owner' in operation) byClient.set(clientOf(operation.owner), this)
      count(operation)
      const reply = (await execute.call(this, operation, delivery)) as { outcome?: string }
      if ('owner' in operation && reply.outcome === 'queued') queued.add(operation.owner)
      else if ('owner' in operation && reply.outcome === 'granted') queued.delete(operation.owner)
      return reply as never
    })
  }

  /** What the engine says that has the owner: how long, and how often. */
  async survey(
    name: string,
    owner: string,
  ): Promise<{ ttlMs: number; counts: Partial<Record<QueueEntryKind, number>> } | undefined> {
    const engine = this.#byClient.get(clientOf(owner))
    const counts: Partial<Record<QueueEntryKind, number>> = {}
    let ttlMs = -1
    for (const kind of engine?.connected === true ? KINDS : []) {
      const operation = { op: `${kind}.inspect`, name } as const
      this.#asked.add(operation)
      // It may be closed by now.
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
