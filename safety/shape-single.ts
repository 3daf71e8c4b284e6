/** One Redis server, and two fault-free servers that give red locks a permanent majority. */
import { startRedis, type RedisServer } from '../test/support/server.js'
import { Control } from './control.js'
import type { Entry } from './messages.js'
import type { Shape, Sight } from './shape.js'

const FURTHER = 2

export class SingleShape implements Shape {
  readonly name = 'single'
  readonly replication = undefined
  readonly server: RedisServer
  readonly control: Control
  readonly #others: readonly RedisServer[]

  private constructor(server: RedisServer, others: readonly RedisServer[]) {
    this.server = server
    this.control = new Control(server.port)
    this.#others = others
  }

  static async open(): Promise<SingleShape> {
    // The AOF is written before each reply, so acknowledged writes survive kill -9 even without fsync.
    const server = await startRedis({ args: ['--appendonly', 'yes', '--appendfsync', 'no'] })
    return new SingleShape(server, await Promise.all(Array.from({ length: FURTHER }, () => startRedis())))
  }

  get targets(): readonly number[] {
    return [this.server.port]
  }

  others(): readonly number[] {
    return this.#others.map(({ port }) => port)
  }

  entry([port = 0]: readonly number[]): Entry {
    return { kind: 'server', port }
  }

  sight(): Promise<Sight> {
    return Promise.resolve({ controlOf: () => this.control, stands: () => Promise.resolve(true) })
  }

  primaries(): Promise<readonly Control[]> {
    return Promise.resolve([this.control])
  }

  everybody(): readonly Control[] {
    return [this.control]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.control.close()
    await Promise.all([this.server, ...this.#others].map((server) => server.stop()))
  }
}
