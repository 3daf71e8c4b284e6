/** The methods of a socket that {@link disconnect} uses. */
interface ErrorSource {
  on?(event: 'error', listener: () => void): unknown
  listeners?(event: 'error'): readonly unknown[]
}

/** The parts of an ioredis client, or of a cluster client, that {@link disconnect} uses. */
export interface Disconnectable {
  readonly stream?: ErrorSource | undefined
  nodes?(): readonly Disconnectable[]
  disconnect(reconnect?: boolean): void
}

const ignore = (): void => undefined

/**
 * Disconnects a client. A socket that is closed during a failing TLS handshake can emit two errors. ioredis handles
 * only the first, so the second would crash the process.
 */
export function disconnect(client: Disconnectable | undefined, reconnect = false): void {
  if (client === undefined) return
  for (const { stream } of client.nodes?.() ?? [client])
    if (stream?.listeners?.('error').includes(ignore) === false) stream.on?.('error', ignore)
  client.disconnect(reconnect)
}
