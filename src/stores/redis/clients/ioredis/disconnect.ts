/** The parts of a socket that {@link disconnect} uses. */
interface ClientSocket {
  readonly connecting?: boolean
  destroy?(): unknown
  on?(event: 'error', listener: () => void): unknown
  listeners?(event: 'error'): readonly unknown[]
}

/** The parts of an ioredis client, or of a cluster client, that {@link disconnect} uses. */
export interface Disconnectable {
  readonly stream?: ClientSocket | undefined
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
  const streams = (client.nodes?.() ?? [client]).map(({ stream }) => stream)
  for (const stream of streams)
    if (stream?.listeners?.('error').includes(ignore) === false) stream.on?.('error', ignore)
  client.disconnect(reconnect)
  // ioredis would give a socket that is still connecting 2 s to close, and keep the process alive meanwhile.
  if (!reconnect) for (const stream of streams) if (stream?.connecting === true) stream.destroy?.()
}
