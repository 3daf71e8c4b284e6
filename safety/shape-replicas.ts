/**
 * A Redis primary and two replicas without Sentinels. The run promotes replicas and redirects the workers
 * itself.
 */
import { startReplicas, type Replicas } from '../test/support/replicas.js'
import type { RedisServer } from '../test/support/server.js'
import { Control } from './control.js'
import type { Entry, Replication } from './messages.js'
import type { Shape, Sight } from './shape.js'

export class ReplicasShape implements Shape {
  readonly name = 'replicas'
  readonly replication: Replication | undefined
  readonly servers: Replicas
  readonly #controls: ReadonlyMap<RedisServer, Control>

  private constructor(servers: Replicas, replication: Replication | undefined) {
    this.servers = servers
    this.replication = replication
    const all = [servers.primary, ...servers.replicas]
    this.#controls = new Map(all.map((server) => [server, new Control(server.port)]))
  }

  static async open(replication: Replication | undefined): Promise<ReplicasShape> {
    return new ReplicasShape(await startReplicas(), replication)
  }

  get targets(): readonly number[] {
    return [this.servers.primary.port]
  }

  entry([port = 0]: readonly number[]): Entry {
    return { kind: 'server', port }
  }

  others(): readonly number[] {
    return []
  }

  sight(): Promise<Sight | undefined> {
    const { primary } = this.servers
    const stands = (): Promise<boolean> => Promise.resolve(this.servers.primary === primary)
    return Promise.resolve({ controlOf: () => this.#controls.get(primary), stands })
  }

  primaries(): Promise<readonly Control[]> {
    const control = this.#controls.get(this.servers.primary)
    return Promise.resolve(control === undefined ? [] : [control])
  }

  everybody(): readonly Control[] {
    return [...this.#controls.values()]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const control of this.#controls.values()) control.close()
    await this.servers[Symbol.asyncDispose]()
  }
}
