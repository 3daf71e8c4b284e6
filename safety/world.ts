/**
 * The coordinator of one deployment: it starts the servers and workers, injects faults, polls the servers and
 * collects the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Reply } from '../test/support/proxy.js'
import { startRedis, type RedisServer } from '../test/support/server.js'
import { replicationOf, type Acks } from './acks.js'
import { Folder } from './folder.js'
import type { ProcessEvent, RemainingKey, Terms, WorldEvent } from './history.js'
import { Journal, now, readJournals } from './journal.js'
import { Links } from './links.js'
import type { ClientName, Manners } from './messages.js'
import { LONGEST_TTL_MS } from './plan.js'
import { Random } from './random.js'
import type { Fault, Scene } from './scene.js'
import { Seat } from './seat.js'
import { speaksRedis, type ShapeName, type Sight } from './shape.js'
import { SHAPE_PLANS, type AnyShape, type ShapePlan } from './shapes.js'
import { Story } from './story.js'
import { mayRemain } from './tidiness.js'
import { judgedOf, keptOf, seenOf, type Thing } from './things.js'
import { Witness } from './witness.js'

export interface WorldOptions {
  readonly shape: ShapeName
  readonly seed: string
  readonly workers: number
  /** How many replicas must acknowledge a grant, on topologies with Redis replicas. */
  readonly acks: Acks | undefined
  readonly things: readonly Thing[]
  /** The clients, which are assigned to workers in rotation. */
  readonly clients: readonly ClientName[]
  readonly manners: Manners
  /** The watchdog's TTL. Defaults to that of the topology. */
  readonly watchdogMs?: number | undefined
  /** The file to load Holdfast from. */
  readonly source: string
}

interface Parts {
  readonly folder: Folder
  readonly shape: AnyShape
  readonly store: RedisServer
}

/** A short lifetime for fair-lock queue entries, so that a dead waiter does not block the queue for long. */
const PLACE_MS = 2_000
const LANES = 2
const BEAT_MS = 10
const TOLERATED_MS = 10
/** A holder that has been seen for this long is probably in a long critical section. */
const SETTLED_MS = 60
const HOLDER_WITHIN_MS = 1_500
const GRANT_WITHIN_MS = LONGEST_TTL_MS + 7_000
const END_WITHIN_MS = 45_000
const TIDY_WITHIN_MS = LONGEST_TTL_MS + 3_000

export class World implements AsyncDisposable {
  /** The folder that contains the journals. */
  readonly folder: Folder
  readonly #options: WorldOptions
  readonly #random: Random
  readonly #journal: Journal
  readonly #shape: AnyShape
  /** The server of the protected resource, which no fault affects. */
  readonly #store: RedisServer
  readonly #seats: Seat[] = []
  /** For each lock, the holders in its last snapshot and when each was first seen. */
  readonly #holders = new Map<string, ReadonlyMap<string, number>>()
  readonly #beat: NodeJS.Timeout
  /** Describes the first worker that exited without being killed or told to finish. */
  crash: string | undefined
  #kept = false
  readonly #reap = (): void => {
    for (const seat of this.#seats) seat.reap()
  }
  #looking: Promise<void> = Promise.resolve()
  #open = true
  #draining = false
  #faults = 0

  private constructor(options: WorldOptions, journal: Journal, { folder, shape, store }: Parts) {
    this.folder = folder
    this.#options = options
    this.#random = new Random(options.seed)
    this.#shape = shape
    this.#store = store
    this.#journal = journal
    this.#beat = this.#startBeat()
    process.on('exit', this.#reap)
  }

  /** Starts the servers and workers, and resolves when all workers have connected. */
  static async open(options: WorldOptions): Promise<World> {
    const folder = new Folder('holdfast-safety-')
    const journal = new Journal(folder.path, 'world')
    const shape = await SHAPE_PLANS[options.shape].open(replicationOf(options.acks), (event, t = now()) => {
      journal.write({ t, ...event })
    })
    const world = new World(options, journal, { folder, shape, store: await startRedis() })
    try {
      for (let place = 1; place <= options.workers; place++) await world.#addSeat(place)
      await Promise.all(world.#seats.map((seat) => seat.fill()))
      world.#looking = world.#look()
      return world
    } catch (error) {
      await world[Symbol.asyncDispose]()
      throw error
    }
  }

  get terms(): Terms {
    const { bare, pace } = this.#plan
    return {
      locks: judgedOf(this.#options.things),
      longestTtlMs: LONGEST_TTL_MS,
      commandTimeoutMs: pace.commandTimeoutMs,
      renewalReplyMs: pace.renewalReplyMs,
      bare,
      counts: this.#options.shape !== 'zookeeper',
      acks: this.#options.acks,
      replicas: this.#plan.replicas,
      redirects: this.#options.shape === 'cluster',
    }
  }

  get #plan(): ShapePlan {
    return SHAPE_PLANS[this.#options.shape]
  }

  /** The servers' name and version. */
  async version(): Promise<string> {
    const [control] = await this.#shape.primaries()
    return (await control?.version()) ?? ''
  }

  /** Reads the history that has been recorded so far. */
  story(): Story {
    return new Story(readJournals(this.folder.path), this.terms)
  }

  /**
   * Injects and heals a fault, then waits until every lock has been granted again and the servers have
   * recovered.
   */
  async make(fault: Fault): Promise<void> {
    const victim = await this.#victim()
    const id = (this.#faults += 1)
    this.#tell({ is: 'fault', id, fault: fault.name, on: fault.on === 'all' ? null : victim.process })
    await fault.make(this.#scene(), victim)
    this.#tell({ is: 'heal', id })
    for (const { links } of this.#seats) links.forget()
    await this.#granted()
    await fault.settle?.(this.#scene())
  }

  /** Lets the workers run without faults for a random time from `low` to `high` ms. */
  async rest(low: number, high: number): Promise<void> {
    await sleep(this.#random.between(low, high))
  }

  /** Tells the workers to finish, records what remains on the servers, and returns the complete history. */
  async finish(): Promise<Story> {
    this.#draining = true
    this.#tell({ is: 'drain', who: this.#seats.map(({ process }) => process) })
    for (const seat of this.#seats) seat.order({ do: 'finish' })
    await until(() => !this.#seats.some(({ alive }) => alive), END_WITHIN_MS)
    await Promise.all(this.#seats.map((seat) => seat.kill()))
    await this.#tellRemains()
    return this.story()
  }

  /** Stops all workers and servers, and removes the journals unless `keep` was called. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#open = false
    clearInterval(this.#beat)
    process.off('exit', this.#reap)
    await Promise.all(this.#seats.map((seat) => seat.kill()))
    for (const { links } of this.#seats) links[Symbol.dispose]()
    // Stopping the servers also ends any pending snapshot.
    await Promise.all([this.#shape[Symbol.asyncDispose](), this.#store.stop()])
    await this.#looking
    if (!this.#kept) this.folder[Symbol.dispose]()
  }

  /** Keeps the journals for inspection, and returns their folder. */
  keep(): string {
    this.#kept = true
    this.folder.keep()
    return this.folder.path
  }

  #tell(event: WorldEvent | ProcessEvent, t = now()): void {
    this.#journal.write({ t, ...event })
  }

  async #addSeat(place: number): Promise<void> {
    const { source, seed, things, manners, clients } = this.#options
    const task = {
      ...{ source, seed, things, manners, folder: this.folder.path, storePort: this.#store.port },
      ...{ replication: this.#shape.replication },
      ...{
        lanes: LANES,
        bare: this.#plan.bare ?? true,
        watchdogMs: this.#options.watchdogMs ?? this.#plan.pace.watchdogMs,
        commandTimeoutMs: this.terms.commandTimeoutMs,
        placeMs: PLACE_MS,
      },
    }
    const seat = new Seat(place, await this.#linksOf(place), {
      task,
      entry: (ports) => this.#shape.entry(ports),
      others: (ports) => this.#shape.others(ports),
      client: clients[(place - 1) % clients.length] ?? 'ioredis',
      onGone: (who, { at, killed, how }) => {
        this.#tell({ is: 'gone', who, killed, how }, at)
        if (!killed && !this.#draining) this.crash ??= `worker ${who}: ${how}`
      },
    })
    this.#seats.push(seat)
  }

  /** Starts a worker's proxies. With Redis replicas, they also record WAIT replies and replica counts. */
  #linksOf(seat: number): Promise<Links> {
    const { targets, name } = this.#shape
    if (this.#options.acks === undefined) return Links.open(targets, { foreign: !speaksRedis(name) })
    const listen = (way: number) => {
      const witness = new Witness({ seat, way }, (event) => {
        this.#tell(event)
      })
      return (reply: Reply) => {
        witness.hear(reply)
      }
    }
    return Links.open(targets, { listen })
  }

  /** Takes snapshots of all locks repeatedly until the coordinator is disposed. */
  async #look(): Promise<void> {
    const { lookEveryMs } = this.#plan.pace
    while (this.#open) {
      // An unreachable server simply yields no snapshot.
      await this.#lookAtAll().catch(() => undefined)
      await sleep(lookEveryMs)
    }
  }

  /** Takes one snapshot of each lock, and records them only if the routing stayed valid. */
  async #lookAtAll(): Promise<void> {
    const sight = await this.#shape.sight()
    if (sight === undefined) return
    const seen: Seen[] = []
    for (const thing of seenOf(this.#options.things)) {
      const found = await lookAt(sight, thing)
      if (found !== undefined) seen.push(found)
    }
    if (await sight.stands()) for (const found of seen) this.#note(found)
  }

  #note({ event, to }: Seen): void {
    const { from, lock, holders } = event
    this.#tell(event, to)
    const before = this.#holders.get(lock)
    this.#holders.set(lock, new Map(holders.map(({ field }) => [field, before?.get(field) ?? from])))
  }

  #startBeat(): NodeJS.Timeout {
    let last = now()
    return setInterval(() => {
      const t = now()
      if (t - last > BEAT_MS + TOLERATED_MS) this.#tell({ is: 'stall', from: last }, t)
      last = t
    }, BEAT_MS)
  }

  /** Picks the worker for a fault, preferring one that has held a lock for a while and probably still does. */
  async #victim(): Promise<Seat> {
    if (this.#random.chance(0.2)) return this.#random.pick(this.#seats)
    let holder: Seat | undefined
    await until(() => {
      const since = now() - SETTLED_MS
      const settled = [...this.#holders.values()].flatMap((fields) =>
        [...fields].filter(([, from]) => from < since).map(([field]) => field),
      )
      const seats = this.#seats.filter(
        ({ clientId: id }) => id !== undefined && settled.some((field) => field.startsWith(id)),
      )
      if (seats.length > 0) holder = this.#random.pick(seats)
      return holder !== undefined
    }, HOLDER_WITHIN_MS)
    return holder ?? this.#random.pick(this.#seats)
  }

  #scene(): Scene {
    const { targets } = this.#shape
    return {
      shape: this.#shape,
      things: keptOf(this.#options.things),
      members: [...new Set([...targets, ...this.#shape.others(targets)])],
      seats: this.#seats,
      random: this.#random,
      watchdogMs: this.#plan.pace.watchdogMs,
      rob: () => this.#rob(),
      tell: (event, t) => {
        this.#tell(event, t)
      },
    }
  }

  async #rob(): Promise<void> {
    // Release every lock, so that each kind is tested under this fault.
    const sight = await this.#shape.sight()
    for (const thing of seenOf(this.#options.things)) {
      const from = now()
      const fields = await sight?.controlOf(thing.name)?.takeAway(thing)
      if (fields !== undefined) this.#tell({ is: 'forced', from, lock: thing.name, fields })
    }
  }

  /**
   * Waits until each lock has been seen with a new holder. On timeout it resolves anyway, and the checker
   * reports the delay.
   */
  async #granted(): Promise<void> {
    const before = new Map(this.#holders)
    const missing = new Set(seenOf(this.#options.things).map(({ name }) => name))
    // If no lock can be polled, wait a fixed time instead.
    const { watchdogMs } = this.#plan.pace
    if (missing.size === 0) await this.rest(watchdogMs, 2 * watchdogMs)
    await until(() => {
      for (const name of missing) {
        const fields = [...(this.#holders.get(name)?.keys() ?? [])]
        if (fields.some((field) => before.get(name)?.has(field) !== true)) missing.delete(name)
      }
      return missing.size === 0
    }, GRANT_WITHIN_MS)
  }

  async #tellRemains(): Promise<void> {
    const tidy = async (): Promise<boolean> => {
      const channels = await this.#channels()
      return channels.length === 0 && (await this.#left()).every((key) => mayRemain(this.terms.locks, key))
    }
    for (const control of this.#shape.everybody()) await control.revive()
    await until(tidy, TIDY_WITHIN_MS)
    this.#tell({ is: 'remains', keys: await this.#left(), channels: await this.#channels() })
  }

  async #left(): Promise<RemainingKey[]> {
    const primaries = await this.#shape.primaries()
    return (await Promise.all(primaries.map((control) => control.keys(this.terms.locks)))).flat()
  }

  async #channels(): Promise<string[]> {
    const all = await Promise.all(this.#shape.everybody().map((control) => control.channels()))
    return [...new Set(all.flat())]
  }
}

type SeenEvent = Extract<WorldEvent, { readonly is: 'seen' }>

/** A snapshot event and the time at which its reply arrived. */
interface Seen {
  readonly event: SeenEvent
  readonly to: number
}

/** Takes a snapshot of one lock. Returns undefined if the server is down or does not own the keys. */
async function lookAt(sight: Sight, thing: Thing): Promise<Seen | undefined> {
  const { name: lock, kind } = thing
  const from = now()
  try {
    const view = await sight.controlOf(lock)?.look(thing)
    if (view === undefined) return undefined
    const queue = kind === 'fair' ? view.queue : undefined
    return { event: { is: 'seen', from, lock, holders: view.holders, queue }, to: now() }
  } catch {
    return undefined
  }
}

/** Polls until the condition holds or `ms` have passed. */
async function until(condition: () => boolean | Promise<boolean>, ms: number): Promise<void> {
  const endAt = now() + ms
  while (!(await condition()) && now() < endAt) await sleep(20)
}
