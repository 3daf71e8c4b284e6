import { setTimeout as sleep } from 'node:timers/promises'
import { type TcpProxy, startTcpProxy } from '../databases/tcp-proxy.js'
import { type DatabaseServer, startServer } from '../databases/server.js'
import { freePort } from '../ports.js'
import { modeOf, zookeeperSpec, type ZookeeperOptions } from './server.js'

const TRIES = 3
const LEADER_WITHIN_MS = 20_000

/** From a member to another one, on this port. */
interface QuorumRoute {
  readonly proxy: TcpProxy
  readonly port: number
}

interface Ports {
  readonly quorum: number
  readonly election: number
}

/** Starts servers that are one store, and resolves when all of them serve. */
export async function startEnsemble(options: Omit<ZookeeperOptions, 'port'> = {}): Promise<Ensemble> {
  for (let tries = 1; ; tries++) {
    try {
      return await attempt(options)
    } catch (error) {
      if (tries === TRIES || !/address already in use/i.test(String(error))) throw error
    }
  }
}

async function attempt(options: Omit<ZookeeperOptions, 'port'>): Promise<Ensemble> {
  const ports = await Promise.all(
    [1, 2, 3].map(async () => ({ quorum: await freePort(), election: await freePort() })),
  )
  const ways: QuorumRoute[][] = []
  for (const own of ports) {
    const others = ports.filter((port) => port !== own)
    ways.push(await Promise.all(others.map(({ quorum }) => openRoute(quorum))))
  }
  const starts = ports.map((own, at) => {
    const members = Object.fromEntries(addressesOf(ports, own, ways[at] ?? []))
    const settings = { initLimit: 10, syncLimit: 5, ...members }
    return startServer(zookeeperSpec(options, { id: at + 1, settings }), {})
  })
  const results = await Promise.allSettled(starts)
  const servers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  const ensemble = new Ensemble(servers, ways)
  const failed = results.find((result) => result.status === 'rejected')
  if (failed === undefined) return ensemble
  await ensemble.stop()
  throw failed.reason
}

/** Who is elected may be looked for before it listens, and another election would take its time. */
async function openRoute(port: number): Promise<QuorumRoute> {
  return { proxy: await startTcpProxy(port, { waitForServer: true }), port }
}

/** A member reaches the others over cables of its own, and is itself where it says. */
function addressesOf(ports: readonly Ports[], own: Ports, ways: readonly QuorumRoute[]): [string, string][] {
  const left = [...ways]
  return ports.map((port, at) => {
    const quorum = port === own ? own.quorum : (left.shift()?.proxy.port ?? 0)
    return [`server.${at + 1}`, `127.0.0.1:${quorum}:${port.election}`]
  })
}

/** Three servers. */
export class Ensemble implements AsyncDisposable {
  readonly servers: readonly DatabaseServer[]
  readonly #routes: readonly (readonly QuorumRoute[])[]

  /** Use {@link startEnsemble}. */
  constructor(servers: readonly DatabaseServer[], ways: readonly (readonly QuorumRoute[])[]) {
    this.servers = servers
    this.#routes = ways
  }

  /** The address of all of them. */
  get url(): string {
    return `zookeeper://${this.servers.map(({ port }) => `127.0.0.1:${port}`).join(',')}`
  }

  /** The one that leads now, as soon as one does. */
  async leader(): Promise<DatabaseServer> {
    const deadline = performance.now() + LEADER_WITHIN_MS
    for (;;) {
      for (const server of this.servers) {
        const mode = await modeOf(server.port).catch(() => undefined)
        if (mode === 'leader') return server
      }
      if (performance.now() > deadline) throw new Error('no server leads')
      await sleep(20)
    }
  }

  /**
   * Nothing passes any more between this follower and the leader, and neither is told. It goes on to answer its clients until
   * it gives the leader up, and does not find the way back before {@link rejoin}.
   */
  async cutOff(follower: DatabaseServer): Promise<void> {
    const nowhere = await freePort()
    for (const { proxy } of this.#routes[this.servers.indexOf(follower)] ?? []) {
      proxy.retarget(nowhere)
      proxy.mute()
    }
  }

  /** The way back for a follower that was cut off. */
  rejoin(follower: DatabaseServer): void {
    for (const { proxy, port } of this.#routes[this.servers.indexOf(follower)] ?? []) {
      proxy.retarget(port)
      proxy.cutClients()
    }
  }

  /** Ends all of them for good. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
    for (const { proxy } of this.#routes.flat()) proxy[Symbol.dispose]()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}
