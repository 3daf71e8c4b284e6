/** Five independent Redis servers for red locks. Each worker reaches them through its own proxies. */
import { startRedis, type RedisServer } from '../test/support/server.js'
import { Control } from './control.js'
import type { Entry } from './messages.js'
import type { Shape, Sight } from './shape.js'

const COUNT = 5

export class MastersShape implements Shape {
  readonly name = 'masters'
  readonly replication = undefined
  readonly servers: readonly RedisServer[]
  readonly #controls: readonly Control[]

  private constructor(servers: readonly RedisServer[]) {
    this.servers = servers
    this.#controls = servers.map(({ port }) => new Control(port))
  }

  static async open(): Promise<MastersShape> {
    // The AOF is written before each reply, so acknowledged writes survive kill -9 even without fsync.
    const args = ['--appendonly', 'yes', '--appendfsync', 'no']
    return new MastersShape(await Promise.all(Array.from({ length: COUNT }, () => startRedis({ args }))))
  }

  get targets(): readonly number[] {
    return this.servers.map(({ port }) => port)
  }

  others([, ...ports]: readonly number[]): readonly number[] {
    return ports
  }

  entry([port = 0]: readonly number[]): Entry {
    return { kind: 'server', port }
  }

  /** Always undefined: no single server shows who has a majority. */
  sight(): Promise<Sight | undefined> {
    return Promise.resolve(undefined)
  }

  primaries(): Promise<readonly Control[]> {
    return Promise.resolve(this.#controls)
  }

  everybody(): readonly Control[] {
    return this.#controls
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const control of this.#controls) control.close()
    await Promise.all(this.servers.map((server) => server.stop()))
  }
}
