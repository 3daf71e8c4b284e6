import { hasMethods } from '../../../../util/objects.js'

/** The options of a node-redis client that matter here. */
export interface NodeRedisOptions {
  readonly RESP?: number | undefined
  readonly keyPrefix?: string | undefined
  readonly database?: number | undefined
  readonly socket?: object | undefined
  readonly disableClientInfo?: boolean | undefined
  readonly maintNotifications?: string | undefined
}

/** How commands are sent: without the type mapping of the user's client, so that texts are strings and integers numbers. */
export interface SendOptions {
  readonly typeMapping: undefined
  /** 0: no time-out of the client's own. */
  readonly timeout?: number
  /** Takes commands back that are not written yet. */
  readonly abortSignal?: AbortSignal
}

interface NodeRedisBase {
  readonly isOpen: boolean
  /** Clusters of version 5 and pools have none. */
  readonly isReady?: boolean | undefined
  readonly _keyPrefix?: string | undefined
  /** Internal to the library, which names its clients so to whoever traces them. */
  readonly identity?: { readonly id: string } | undefined
  readonly options?: NodeRedisOptions | undefined
  on(event: string | symbol, listener: (...args: never[]) => void): unknown
  off(event: string | symbol, listener: (...args: never[]) => void): unknown
}

/** What is used of a client of node-redis 5 or 6. */
export interface NodeRedisClient extends NodeRedisBase {
  readonly isPubSubActive: boolean
  readonly socketEpoch?: number | undefined
  /** Internal to the library, which names its clients so to whoever traces them. */
  readonly _clientId?: string | undefined
  sendCommand(args: readonly string[], options: SendOptions): Promise<unknown>
  /** The same client, which sends each command with these options. A wrapper may have none. */
  withCommandOptions?(options: SendOptions): Pick<NodeRedisClient, 'sendCommand'>
  subscribe(channel: string, listener: MessageListener): Promise<unknown>
  unsubscribe(channel: string, listener: MessageListener): Promise<unknown>
  pSubscribe(pattern: string, listener: MessageListener): Promise<unknown>
  pUnsubscribe(pattern: string, listener: MessageListener): Promise<unknown>
  sSubscribe(channel: string, listener: MessageListener): Promise<unknown>
  sUnsubscribe(channel: string, listener: MessageListener): Promise<unknown>
  duplicate(overrides: object): NodeRedisClient
  connect(): Promise<unknown>
  destroy(): void
  unref(): void
}

/** Called with the payload, then the channel. */
export type MessageListener = (payload: string, channel: string) => void

/** What is used of a cluster client. */
export interface NodeRedisCluster extends NodeRedisBase {
  readonly masters: readonly NodeRedisNode[]
  readonly slots: readonly ({ readonly master: NodeRedisNode } | undefined)[]
  /** Internal to the library. */
  readonly _options?: { readonly rootNodes?: readonly RootNode[] | undefined } | undefined
  readonly nodeByAddress: ReadonlyMap<string, NodeRedisNode>
  /** Internal to the library. */
  readonly _slots?: { rediscover?(startWith: object): Promise<unknown> } | undefined
  nodeClient(node: NodeRedisNode): NodeRedisClient | Promise<NodeRedisClient>
  sendCommand(
    firstKey: string | undefined,
    readOnly: boolean,
    args: readonly string[],
    options: SendOptions,
  ): Promise<unknown>
}

/** Where a cluster client was told to begin. */
export interface RootNode {
  readonly url?: string | undefined
  readonly socket?: object | undefined
}

/** A node of a cluster. */
export interface NodeRedisNode {
  readonly address: string
  /** Where it is connected. */
  readonly client?:
    { readonly isReady?: boolean | undefined; readonly options?: object | undefined } | undefined
}

/** What is used of a Sentinel client. */
export interface NodeRedisSentinel extends NodeRedisBase {
  /** Hands over the client of the primary. Internal to the library. */
  _execute?<T>(readOnly: boolean, task: (client: NodeRedisClient) => Promise<T>): Promise<T>
  getMasterNode(): unknown
  sendCommand(readOnly: boolean, args: readonly string[], options: SendOptions): Promise<unknown>
  /** Version 5 has none. */
  duplicate?(overrides: object): NodeRedisSentinel
  connect(): Promise<unknown>
  /** Keeps a connection to the primary for one user. */
  acquire(): Promise<SentinelLease>
  destroy(): unknown
}

/** A connection to the primary that a Sentinel client has lent. */
export type SentinelLease = Pick<NodeRedisSentinel, 'sendCommand'>

/** What is used of a pool. */
export interface NodeRedisPool extends NodeRedisBase {
  execute<T>(task: (client: NodeRedisClient) => T): Promise<Awaited<T>>
  sendCommand(args: readonly string[], options: SendOptions): Promise<unknown>
}

/** Anything of node-redis that runs commands. */
export type AnyNodeRedis = NodeRedisClient | NodeRedisCluster | NodeRedisSentinel | NodeRedisPool

/** Whether something looks like a client, cluster, Sentinel client or pool of node-redis. */
export function isNodeRedis(client: object): client is AnyNodeRedis {
  return hasNodeRedisShape(client) && hasMethods(client, ['destroy'])
}

/** Whether it is a client or cluster of node-redis 4. It answers in other forms, and has no `destroy` yet. */
export function isNodeRedis4(client: object): boolean {
  return hasNodeRedisShape(client) && hasMethods(client, ['disconnect']) && !hasMethods(client, ['destroy'])
}

function hasNodeRedisShape(client: object): boolean {
  return (
    'isOpen' in client &&
    typeof client.isOpen === 'boolean' &&
    hasMethods(client, ['sendCommand', 'connect', 'on', 'off'])
  )
}

/** Whether it is a cluster client. */
export function isCluster(client: AnyNodeRedis): client is NodeRedisCluster {
  return hasMethods(client, ['nodeClient'])
}

/** Whether it is a Sentinel client. */
export function isSentinel(client: AnyNodeRedis): client is NodeRedisSentinel {
  return hasMethods(client, ['getMasterNode'])
}

/** Whether it is a pool. */
export function isPool(client: AnyNodeRedis): client is NodeRedisPool {
  return hasMethods(client, ['execute']) && !hasMethods(client, ['nodeClient'])
}

/** Whether it is one plain client. */
export function isSingle(client: AnyNodeRedis): client is NodeRedisClient {
  return !isCluster(client) && !isSentinel(client) && !isPool(client)
}

/** Whether a client is of version 6 or newer. No client reports its version, but version 5 lacks CLIENT UNBLOCK. */
export function defaultsToResp3(client: object): boolean {
  return hasMethods(client, ['clientUnblock'])
}
