import type { Host } from '../../../address/syntax.ts'
import { hostAndPort } from '../replies.ts'
import type { SentinelEndpoint } from '../adapter.ts'
import type { IoredisClient } from './client.ts'
import { applyNatMap } from './topology.ts'

/** Returns the Sentinels that a client was configured with, or undefined if it has none. */
export function ioredisSentinels(client: IoredisClient): readonly SentinelEndpoint[] | undefined {
  const { options } = client
  const locate = ({ host, port }: Host): Host => hostAndPort(applyNatMap(client, `${host}:${String(port)}`))
  const { name: primaryName = '', sentinelUsername: username, sentinelPassword: password } = options
  return options.sentinels?.map(({ host = '127.0.0.1', port = 26_379, family = options.family }) => ({
    ...{ host, port, family, tls: options.sentinelTLS ?? undefined },
    ...{ primaryName, username, password, locate },
  }))
}

/**
 * Returns the option that makes a copy of the client start with the Sentinel that the client itself believed. The first
 * configured one may be cut off with an old primary, and still name that.
 */
export function believedSentinelFirst({ connector }: IoredisClient): { sentinels?: readonly unknown[] } {
  if (connector?.sentinelIterator === undefined) return {}
  const { sentinels, cursor } = connector.sentinelIterator
  const believed = Math.max(0, cursor - 1)
  return { sentinels: [...sentinels.slice(believed), ...sentinels.slice(0, believed)] }
}
