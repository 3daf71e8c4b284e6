/** Measures the CPU time of a standalone server or of all primaries of a cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { startCluster } from '../../test/support/cluster.js'
import { startRedis, type RedisServer } from '../../test/support/server.js'
import { commandsExecuted, cpuTimeMicros } from './server-stats.js'

/**
 * Raises the cluster's node timeout. The nodes share a few cores, and a slow node must not be marked as
 * failed.
 */
const LONG_NODE_TIMEOUT = ['--cluster-node-timeout', '30000']

/**
 * The return value of a measured function, and the CPU microseconds that each server node used while the
 * function ran.
 */
export interface Observed<Result> {
  readonly result: Result
  readonly micros: readonly number[]
  /** Commands that all nodes executed, including those inside scripts. */
  readonly commands: number
  readonly seconds: number
}

type Topology = Pick<Deployment, 'url' | 'nodes' | 'isCluster'>

/**
 * A standalone Redis server or a cluster. After `measureIdle` has been called, each node's idle CPU usage is
 * subtracted from the measurements.
 */
export class Deployment implements AsyncDisposable {
  readonly url: string
  readonly nodes: readonly RedisServer[]
  readonly isCluster: boolean
  readonly #resource: AsyncDisposable
  #idleMicrosPerSecond: readonly number[] = []

  private constructor({ url, nodes, isCluster }: Topology, resource: AsyncDisposable) {
    this.url = url
    this.nodes = nodes
    this.isCluster = isCluster
    this.#resource = resource
  }

  static async standalone(): Promise<Deployment> {
    const server = await startRedis()
    return new Deployment({ url: server.url, nodes: [server], isCluster: false }, server)
  }

  static async cluster(primaries: number): Promise<Deployment> {
    const cluster = await startCluster({ primaries, replicas: 0, args: LONG_NODE_TIMEOUT })
    const url = `redis+cluster://127.0.0.1:${cluster.port}`
    return new Deployment({ url, nodes: cluster.nodes, isCluster: true }, cluster)
  }

  /** Measures each node's CPU usage without load for `ms`. */
  async measureIdle(ms: number): Promise<void> {
    this.#idleMicrosPerSecond = []
    const { micros, seconds } = await this.observe(() => sleep(ms))
    this.#idleMicrosPerSecond = micros.map((usedMicros) => usedMicros / seconds)
  }

  async observe<Result>(run: () => Promise<Result>): Promise<Observed<Result>> {
    const commandCountBefore = await this.#readCommandCount()
    const startedAt = performance.now()
    const cpuMicrosBefore = await this.#readCpuMicros()
    const result = await run()
    const cpuMicrosAfter = await this.#readCpuMicros()
    const seconds = (performance.now() - startedAt) / 1_000
    const micros = cpuMicrosAfter.map(
      (usedMicros, i) =>
        usedMicros - (cpuMicrosBefore[i] ?? NaN) - (this.#idleMicrosPerSecond[i] ?? 0) * seconds,
    )
    return { result, micros, commands: (await this.#readCommandCount()) - commandCountBefore, seconds }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resource[Symbol.asyncDispose]()
  }

  async #readCommandCount(): Promise<number> {
    const counts = await Promise.all(this.nodes.map(commandsExecuted))
    return counts.reduce((total, count) => total + count, 0)
  }

  #readCpuMicros(): Promise<readonly number[]> {
    return Promise.all(this.nodes.map(cpuTimeMicros))
  }
}

/** Disposes several resources together. */
export class DisposableGroup<Member extends AsyncDisposable> implements AsyncDisposable {
  readonly members: readonly Member[]

  constructor(members: readonly Member[]) {
    this.members = members
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map((member) => member[Symbol.asyncDispose]()))
  }
}
