/** Five servers that know nothing of each other, for red locks. Each worker reaches them by proxies of its own. */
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
    // Without fsync, but written before any reply: whatever was answered survives kill -9.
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

  /** A majority is not to be seen on any of them. */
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
