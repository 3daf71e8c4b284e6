import { setTimeout as sleep } from 'node:timers/promises'
import { type TcpProxy, startTcpProxy } from '../databases/tcp-proxy.ts'
import { type DatabaseServer, startServer } from '../databases/server.ts'
import { freePort } from '../ports.ts'
import { modeOf, zookeeperSpec, type ZookeeperOptions } from './server.ts'

const TRIES = 3
const LEADER_WITHIN_MS = 20_000

/** A proxy through which one member reaches another member's quorum port. */
interface QuorumRoute {
  readonly proxy: TcpProxy
  readonly port: number
}

interface Ports {
  readonly quorum: number
  readonly election: number
}

/** Starts a three-server ensemble and resolves once all servers accept sessions. */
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
  const routes: QuorumRoute[][] = []
  for (const own of ports) {
    const others = ports.filter((port) => port !== own)
    routes.push(await Promise.all(others.map(({ quorum }) => openRoute(quorum))))
  }
  const starts = ports.map((own, at) => {
    const members = Object.fromEntries(addressesOf(ports, own, routes[at] ?? []))
    const settings = { initLimit: 10, syncLimit: 5, ...members }
    return startServer(zookeeperSpec(options, { id: at + 1, settings }), {})
  })
  const results = await Promise.allSettled(starts)
  const servers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  const ensemble = new Ensemble(servers, routes)
  const failed = results.find((result) => result.status === 'rejected')
  if (failed === undefined) return ensemble
  await ensemble.stop()
  throw failed.reason
}

/**
 * A follower may connect before the elected leader listens. The proxy waits, which avoids a slow second
 * election.
 */
async function openRoute(port: number): Promise<QuorumRoute> {
  return { proxy: await startTcpProxy(port, { waitForServer: true }), port }
}

/**
 * Returns one member's `server.N` settings: its own real quorum port, and proxy ports for the other members.
 */
function addressesOf(
  ports: readonly Ports[],
  own: Ports,
  routes: readonly QuorumRoute[],
): [string, string][] {
  const remaining = [...routes]
  return ports.map((port, at) => {
    const quorum = port === own ? own.quorum : (remaining.shift()?.proxy.port ?? 0)
    return [`server.${at + 1}`, `127.0.0.1:${quorum}:${port.election}`]
  })
}

/** A three-server ZooKeeper ensemble. */
export class Ensemble implements AsyncDisposable {
  readonly servers: readonly DatabaseServer[]
  readonly #routes: readonly (readonly QuorumRoute[])[]

  /** Use {@link startEnsemble}. */
  constructor(servers: readonly DatabaseServer[], routes: readonly (readonly QuorumRoute[])[]) {
    this.servers = servers
    this.#routes = routes
  }

  /** A URL that lists all servers. */
  get url(): string {
    return `zookeeper://${this.servers.map(({ port }) => `127.0.0.1:${port}`).join(',')}`
  }

  /** Waits until the ensemble has a leader, and returns it. */
  async leader(): Promise<DatabaseServer> {
    const deadline = performance.now() + LEADER_WITHIN_MS
    for (;;) {
      for (const server of this.servers) {
        const mode = await modeOf(server.port).catch(() => undefined)
        if (mode === 'leader') return server
      }
      if (performance.now() > deadline) throw new Error('the ensemble elected no leader')
      await sleep(20)
    }
  }

  /**
   * Silently partitions a follower from the leader. The follower keeps serving clients until it times out,
   * and cannot reconnect before {@link rejoin}.
   */
  async cutOff(follower: DatabaseServer): Promise<void> {
    const nowhere = await freePort()
    for (const { proxy } of this.#routes[this.servers.indexOf(follower)] ?? []) {
      proxy.retarget(nowhere)
      proxy.mute()
    }
  }

  /** Holds back what the leader sends to a follower, until the returned function is called. */
  async lag(follower: DatabaseServer): Promise<() => void> {
    const routes = this.#routes[this.servers.indexOf(follower)] ?? []
    const holds = routes.map(({ proxy }) => proxy.holdReply(/./s))
    await Promise.race(holds.map(({ reached }) => reached))
    return () => {
      for (const hold of holds) hold.release()
    }
  }

  /** Ends the partition that `cutOff` created. */
  rejoin(follower: DatabaseServer): void {
    for (const { proxy, port } of this.#routes[this.servers.indexOf(follower)] ?? []) {
      proxy.retarget(port)
      proxy.cutClients()
    }
  }

  /** Stops all servers and deletes their data. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
    for (const { proxy } of this.#routes.flat()) proxy[Symbol.dispose]()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }
}
