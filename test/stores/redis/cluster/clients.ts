/** Cluster clients of every library and version. */
import { Cluster as Cluster6 } from 'ioredis'
import { Cluster as Cluster5 } from 'ioredis5'
import { createCluster as createCluster6 } from 'redis'
import { Holdfast, type HoldfastOptions } from 'holdfast'
import { slotsTimeout } from '../../../contract/clients.js'
import { GLIDE_TIMEOUTS, GlideClusterClient } from '../../../support/glide.js'
import { nodeRedis5 } from '../../../support/node-redis-5.js'

/** A connected cluster client. */
export interface ClusterClient {
  readonly raw: object
  destroy(): void
}

/** The port of one seed node, or those of several. */
type Seeds = number | readonly number[]

/** Client factories, keyed by library and version. */
export const CLUSTER_CLIENTS: Readonly<Record<string, (seeds: Seeds) => Promise<ClusterClient>>> = {
  'ioredis 5': (seeds) => ioredis(new Cluster5(addressesOf(seeds), slotsTimeout()) as unknown as Cluster6),
  'ioredis 6': (seeds) => ioredis(new Cluster6(addressesOf(seeds), slotsTimeout())),
  'node-redis 5': (seeds) => nodeRedis(nodeRedis5.createCluster, seeds),
  'node-redis 6': (seeds) => nodeRedis(createCluster6, seeds),
  'valkey-glide 2': glide,
}

function addressesOf(seeds: Seeds): { host: string; port: number }[] {
  return [seeds].flat().map((port) => ({ host: '127.0.0.1', port }))
}

async function glide(seeds: Seeds): Promise<ClusterClient> {
  const client = await GlideClusterClient.createClient({
    addresses: addressesOf(seeds),
    ...GLIDE_TIMEOUTS,
  })
  return {
    raw: client,
    destroy: () => {
      client.close()
    },
  }
}

function ioredis(client: Cluster6): Promise<ClusterClient> {
  client.on('error', () => undefined)
  const destroy = (): void => {
    client.disconnect()
  }
  return Promise.resolve({ raw: client, destroy })
}

async function nodeRedis(createCluster: typeof createCluster6, seeds: Seeds): Promise<ClusterClient> {
  const rootNodes = addressesOf(seeds).map(({ host, port }) => ({ url: `redis://${host}:${String(port)}` }))
  const client = createCluster({ rootNodes })
  client.on('error', () => undefined)
  await client.connect()
  return {
    raw: client,
    destroy: () => {
      client.destroy()
    },
  }
}

/** A Holdfast instance with its own client. */
export interface ClusterInstance extends AsyncDisposable {
  readonly holdfast: Holdfast
}

/** Connects a new instance with the named client library. */
export async function connectToCluster(
  name: string,
  seeds: Seeds,
  options?: HoldfastOptions,
): Promise<ClusterInstance> {
  const client = await (CLUSTER_CLIENTS[name] as (at: Seeds) => Promise<ClusterClient>)(seeds)
  const holdfast = new Holdfast(client.raw, options)
  const dispose = async (): Promise<void> => {
    await holdfast.close({ drain: 0 })
    client.destroy()
  }
  return { holdfast, [Symbol.asyncDispose]: dispose }
}
