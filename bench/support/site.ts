/** Measures the CPU time of a standalone server or of all primaries of a cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../../test/support/cluster.js'
import { startRedis, type RedisServer } from '../../test/support/server.js'
import { commandsExecuted, processorMicros } from './server.js'

/** The nodes share a few cores and can respond late, which must not count as a failure. */
const PATIENT = ['--cluster-node-timeout', '30000']

/** The result of an observed function, and each node's CPU time during it in microseconds. */
export interface Observed<Result> {
  readonly result: Result
  readonly micros: readonly number[]
  /** Commands that all nodes executed, including those inside scripts. */
  readonly commands: number
  readonly seconds: number
}

type Place = Pick<Site, 'url' | 'nodes' | 'isCluster'>

/** A standalone server or a cluster. Measurements exclude the idle CPU time that `measureIdle` found. */
export class Site implements AsyncDisposable {
  readonly url: string
  readonly nodes: readonly RedisServer[]
  readonly isCluster: boolean
  readonly #owner: AsyncDisposable
  #idle: readonly number[] = []

  private constructor({ url, nodes, isCluster }: Place, owner: AsyncDisposable) {
    this.url = url
    this.nodes = nodes
    this.isCluster = isCluster
    this.#owner = owner
  }

  static async alone(): Promise<Site> {
    const server = await startRedis()
    return new Site({ url: server.url, nodes: [server], isCluster: false }, server)
  }

  static async cluster(primaries: number): Promise<Site> {
    const cluster = await startCluster({ primaries, replicas: 0, args: PATIENT })
    const url = `redis+cluster://127.0.0.1:${cluster.port}`
    return new Site({ url, nodes: cluster.nodes, isCluster: true }, cluster)
  }

  /** Measures each node's CPU usage without load for `ms`. */
  async rest(ms: number): Promise<void> {
    this.#idle = []
    const { micros, seconds } = await this.observe(() => sleep(ms))
    this.#idle = micros.map((used) => used / seconds)
  }

  async observe<Result>(run: () => Promise<Result>): Promise<Observed<Result>> {
    const executed = await this.#commands()
    const begun = performance.now()
    const before = await this.#micros()
    const result = await run()
    const after = await this.#micros()
    const seconds = (performance.now() - begun) / 1_000
    const micros = after.map((used, i) => used - (before[i] ?? NaN) - (this.#idle[i] ?? 0) * seconds)
    return { result, micros, commands: (await this.#commands()) - executed, seconds }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#owner[Symbol.asyncDispose]()
  }

  async #commands(): Promise<number> {
    const each = await Promise.all(this.nodes.map(commandsExecuted))
    return each.reduce((total, count) => total + count, 0)
  }

  #micros(): Promise<readonly number[]> {
    return Promise.all(this.nodes.map(processorMicros))
  }
}

/** Disposes several resources together. */
export class Group<Member extends AsyncDisposable> implements AsyncDisposable {
  readonly members: readonly Member[]

  constructor(members: readonly Member[]) {
    this.members = members
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member[Symbol.asyncDispose]()))
  }
}
