/** Three Sentinels, a primary and two replicas. The topology polls the servers' roles to detect failovers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { PRIMARY_NAME, startWatched, type Watched } from '../test/support/sentinel.js'
import type { RedisServer } from '../test/support/server.js'
import { Control } from './control.js'
import { now } from './journal.js'
import type { Entry, Replication } from './messages.js'
import { isCounted, mapped, type Shape, type Sight, type Tell } from './shape.js'
import { placeIn, Streams, type Place } from './streams.js'
import { Succession, type Answer } from './succession.js'

const ASK_EVERY_MS = 20
/** A server that does not reply within this time has an unknown role. */
const SILENT_AFTER_MS = 150
const LOOK_WITHIN_MS = 500
const LEAST_REPLICAS = 1
/** Makes a primary reject writes at most two seconds after it loses its replicas. */
const GUARDED = ['--min-replicas-to-write', String(LEAST_REPLICAS), '--min-replicas-max-lag', '2']

export class SentinelShape implements Shape {
  readonly name = 'sentinel'
  readonly replication: Replication | undefined
  readonly servers: Watched
  readonly #tell: Tell
  readonly #askers: ReadonlyMap<RedisServer, Control>
  readonly #lookers: ReadonlyMap<RedisServer, Control>
  readonly #succession = new Succession<RedisServer>(now())
  readonly #streams = new Streams()
  /** When each server was last seen as a replica. */
  readonly #replicaAt = new Map<RedisServer, number>()
  #open = true
  readonly #watching: Promise<void>

  private constructor(servers: Watched, replication: Replication | undefined, tell: Tell) {
    this.servers = servers
    this.replication = replication
    this.#tell = tell
    this.#askers = new Map(servers.data.map((server) => [server, new Control(server.port, SILENT_AFTER_MS)]))
    this.#lookers = new Map(servers.data.map((server) => [server, new Control(server.port, LOOK_WITHIN_MS)]))
    this.#watching = this.#watch()
  }

  static async open(replication: Replication | undefined, tell: Tell): Promise<SentinelShape> {
    return new SentinelShape(await startWatched({ args: GUARDED }), replication, tell)
  }

  /** The ports of the Sentinels, followed by those of the data servers. */
  get targets(): readonly number[] {
    const { sentinels, data } = this.servers
    return [...sentinels, ...data].map(({ port }) => port)
  }

  entry(ports: readonly number[]): Entry {
    const sentinels = ports.slice(0, this.servers.sentinels.length)
    return { kind: 'sentinel', ports: sentinels, name: PRIMARY_NAME, map: mapped(this.targets, ports) }
  }

  others(): readonly number[] {
    return []
  }

  async sight(): Promise<Sight | undefined> {
    const primary = await this.#agreed()
    if (primary === undefined) return undefined
    const stands = async (): Promise<boolean> => (await this.#agreed()) === primary
    return { controlOf: () => this.#lookers.get(primary), stands }
  }

  async primaries(): Promise<readonly Control[]> {
    const primary = await this.#agreed()
    const control = primary === undefined ? undefined : this.#lookers.get(primary)
    return control === undefined ? [] : [control]
  }

  everybody(): readonly Control[] {
    return [...this.#lookers].filter(([{ running }]) => running).map(([, control]) => control)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#open = false
    await this.#watching
    for (const control of [...this.#askers.values(), ...this.#lookers.values()]) control.close()
    await this.servers[Symbol.asyncDispose]()
  }

  /** Polls all servers again, and returns the primary if it is the only one that accepts writes. */
  async #agreed(): Promise<RedisServer | undefined> {
    await this.#ask()
    return this.#succession.agreed
  }

  async #watch(): Promise<void> {
    while (this.#open) {
      await this.#ask()
      await sleep(ASK_EVERY_MS)
    }
  }

  async #ask(): Promise<void> {
    const askedAt = now()
    const running = [...this.#askers].filter(([{ running: isRunning }]) => isRunning)
    const answers = await Promise.all(running.map(([server, control]) => answerOf(server, control)))
    for (const answer of answers) {
      if (answer.says === 'primary') this.#follow(answer, askedAt)
      if (answer.says === 'replica') this.#replicaAt.set(answer.server, askedAt)
    }
    const from = this.#succession.hear(answers, askedAt)
    const why = isCounted(this.replication) ? 'renewals' : 'split'
    if (from !== undefined) this.#tell({ is: 'rolled-back', from, why, takeoverAt: from })
  }

  /**
   * Records a rollback if a new primary lacks writes. Sentinels choose a replica by offsets that may be out of
   * date.
   */
  #follow({ server, place }: Told, askedAt: number): void {
    const from = this.#streams.hear(place, askedAt)
    if (from === undefined) return
    const takeoverAt = Math.max(from, this.#replicaAt.get(server) ?? from)
    this.#tell({ is: 'rolled-back', from, why: 'other', takeoverAt })
  }
}

interface Told extends Answer<RedisServer> {
  readonly place: Place
}

async function answerOf(server: RedisServer, control: Control): Promise<Told> {
  const info = String(await control.send('INFO', 'replication').catch(() => ''))
  const good = Number(/^min_slaves_good_slaves:(\d+)/m.exec(info)?.[1] ?? 0)
  const role = info.includes('role:master') ? 'primary' : 'replica'
  return {
    server,
    says: info === '' ? 'nothing' : role,
    writes: good >= LEAST_REPLICAS,
    place: placeIn(info),
  }
}
