import type { Host } from '../../../address/syntax.ts'
import type { Login, SentinelEndpoint } from '../adapter.ts'
import type { ClusterOptions, NodeRedisSentinel } from './client.ts'

/** The options of a Sentinel client that Holdfast reads. */
interface SentinelOptions extends Pick<ClusterOptions, 'nodeAddressMap'> {
  readonly name: string
  readonly sentinelRootNodes: readonly Host[]
  readonly sentinelClientOptions?: {
    readonly username?: string
    readonly password?: string
    readonly credentialsProvider?: CredentialsProvider
    readonly socket?: { readonly tls?: boolean; readonly family?: number }
  }
}

type CredentialsProvider =
  | { readonly type: 'async-credentials-provider'; credentials(): Promise<Login> }
  | {
      readonly type: 'streaming-credentials-provider'
      subscribe(listener: { onNext(): void; onError(): void }): Promise<[Login, { dispose(): void }]>
    }

/** Returns the Sentinels that a client was configured with, or undefined if it hides them, as version 5 does. */
export function nodeRedisSentinels(client: NodeRedisSentinel): readonly SentinelEndpoint[] | undefined {
  const options = optionsOf(client)
  if (options === undefined) return undefined
  const { name: primaryName, nodeAddressMap: map, sentinelClientOptions } = options
  const { username, password, credentialsProvider, socket } = sentinelClientOptions ?? {}
  const currentLogin = credentialsProvider && (() => loginFrom(credentialsProvider))
  // A host or port among the TLS options would replace those of each Sentinel.
  const tlsEntries = Object.entries(socket ?? {}).filter(([name]) => name !== 'host' && name !== 'port')
  const tls = socket?.tls === true ? Object.fromEntries(tlsEntries) : undefined
  const locate = (node: Host): Host => {
    const address = `${node.host}:${String(node.port)}`
    const { host, port } = (typeof map === 'function' ? map(address) : map?.[address]) ?? node
    return { host, port }
  }
  const settings = { family: socket?.family, tls, primaryName, username, password, currentLogin, locate }
  return options.sentinelRootNodes.map((node) => ({ ...locate(node), ...settings }))
}

async function loginFrom(provider: CredentialsProvider): Promise<Login> {
  if (provider.type === 'async-credentials-provider') return provider.credentials()
  // Updates are not needed: a connection that a Sentinel closes or refuses is replaced, and logs in again.
  const [login, subscription] = await provider.subscribe({
    onNext: () => undefined,
    onError: () => undefined,
  })
  subscription.dispose()
  return login
}

/** The options are private. But `duplicate` passes them to the constructor of `this`, and `Object` returns its argument. */
export function optionsOf(client: NodeRedisSentinel): SentinelOptions | undefined {
  try {
    const options = client.duplicate?.call({ _self: client._self }, {})
    return options !== undefined && 'sentinelRootNodes' in options ? (options as SentinelOptions) : undefined
  } catch {
    // Another version, or an application's wrapper, may need a real client as `this`.
    return undefined
  }
}
