/** The Redis topologies for the contract tests. None of them fails over or reshards during a test. */
import { slotOf } from '../../src/stores/redis/clients/slot.ts'
import { makeCertificates, type Access } from '../support/access.ts'
import { startCluster } from '../support/cluster.ts'
import { startReplicas } from '../support/replicas.ts'
import { PRIMARY_NAME, startSentinelGroup } from '../support/sentinel.ts'
import { startRedis, type RedisServer } from '../support/server.ts'
import type { TopologyName } from './plan.ts'
import type { RedisServers } from './servers.ts'

/** The address and credentials that a client needs to connect. */
export type Endpoint =
  | { readonly kind: 'server'; readonly port: number; readonly secrets?: Credentials }
  | { readonly kind: 'sentinel'; readonly ports: readonly number[]; readonly name: string }
  | { readonly kind: 'cluster'; readonly port: number }

/** The credentials for a server that requires an ACL user. */
export interface Credentials {
  /** The authority that signed the server's certificate, if it requires TLS. */
  readonly ca?: string | undefined
  readonly username: string
  readonly password: string
}

/** The running servers of one topology. */
export interface Deployment extends RedisServers, AsyncDisposable {
  readonly entry: Endpoint
  /** The servers on which clients may subscribe. */
  readonly pubSubNodes: readonly RedisServer[]
  /** Whether Sentinels also publish on these servers. */
  readonly hasSentinelTraffic: boolean
  /** The user may not run INFO, so different names do not share a script. */
  readonly hidesInfo?: boolean | undefined
  /** Returns the index in `primaries` of the server that owns the key. */
  primaryIndexOf(key: string): number
}

/** The function that starts each topology. */
export const TOPOLOGIES: Readonly<Record<TopologyName, () => Promise<Deployment>>> = {
  single,
  replicas,
  sentinel,
  cluster,
  secure,
}

async function single(): Promise<Deployment> {
  const server = await startRedis()
  return onePrimary({ kind: 'server', port: server.port }, server, server)
}

async function replicas(): Promise<Deployment> {
  const servers = await startReplicas()
  return onePrimary({ kind: 'server', port: servers.primary.port }, servers.primary, servers)
}

async function secure(): Promise<Deployment> {
  return restricted({ tls: await makeCertificates(), password: 'of the administrator' })
}

/** Starts the `secure` topology for a simulation, which supports no TLS and logs in as the default user. */
export function restrictedWithoutTls(): Promise<Deployment> {
  return restricted({})
}

async function restricted(access: Access): Promise<Deployment> {
  const user = { username: 'holdfast', password: 'of the application' }
  // The user may run CONFIG GET, because watches fall back to polling without it.
  const commands = ['+@all', '-@admin', '-@dangerous', '+config|get']
  const rules = ['on', `>${user.password}`, '~*', '&*', ...commands]
  const server = await startRedis({
    access: { ...access, users: { [user.username]: rules } },
  })
  const entry = { kind: 'server', port: server.port, secrets: { ca: access.tls?.ca, ...user } } as const
  return { ...onePrimary(entry, server, server), hidesInfo: true }
}

async function sentinel(): Promise<Deployment> {
  const servers = await startSentinelGroup({ noFailover: true })
  const ports = servers.sentinels.map(({ port }) => port)
  const deployment = onePrimary(
    { kind: 'sentinel', ports, name: PRIMARY_NAME },
    await servers.primary(),
    servers,
  )
  return { ...deployment, others: servers.sentinels, hasSentinelTraffic: true }
}

interface ServerGroup {
  [Symbol.asyncDispose](): Promise<void>
}

function onePrimary(entry: Endpoint, primary: RedisServer, group: ServerGroup): Deployment {
  return {
    entry,
    primaries: [primary],
    pubSubNodes: [primary],
    hasSentinelTraffic: false,
    primaryIndexOf: () => 0,
    [Symbol.asyncDispose]: () => group[Symbol.asyncDispose](),
  }
}

async function cluster(): Promise<Deployment> {
  const servers = await startCluster({ noFailover: true })
  const ranges = await servers.ranges()
  const primaries = ranges.map(({ primary }) => primary)
  return {
    entry: { kind: 'cluster', port: servers.port },
    primaries,
    others: servers.nodes.filter((node) => !primaries.includes(node)),
    isCluster: true,
    pubSubNodes: servers.nodes,
    hasSentinelTraffic: false,
    primaryIndexOf: (key) => {
      const slot = slotOf(key)
      return ranges.findIndex(({ from, to }) => from <= slot && slot <= to)
    },
    [Symbol.asyncDispose]: () => servers[Symbol.asyncDispose](),
  }
}
