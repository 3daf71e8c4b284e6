/** ZooKeeper's four-letter commands, which need no session and work without a quorum. */
import type { ConnectionOptions } from 'node:tls'
import { withTimeout } from '../../../util/timeouts.ts'
import { dial, isConnectionReset, type Endpoint } from './endpoints.ts'

/** The limit on a reply's length, far above what `srvr` and `conf` return. */
const MAX_REPLY_LENGTH = 64 * 2 ** 10

/** Where to send a command, and how long to wait for the reply. */
export interface ProbeOptions {
  readonly endpoint: Endpoint
  /** Undefined without TLS. */
  readonly tls: ConnectionOptions | undefined
  readonly timeoutMs: number
}

/**
 * The result of the `srvr` command. `rejecting` means that the server closed the connection without a reply.
 */
export interface ServerStatus {
  readonly state: 'serving' | 'no-quorum' | 'read-only' | 'rejecting'
  readonly version: string | undefined
}

/** Reads a server's status. Rejects if the server is unreachable or is not ZooKeeper. */
export async function readStatus(probeOptions: ProbeOptions): Promise<ServerStatus> {
  const reply = await sendCommand('srvr', probeOptions)
  return { state: parseServerState(reply), version: /^Zookeeper version: ([\d.]+)/m.exec(reply)?.[1] }
}

function parseServerState(reply: string): ServerStatus['state'] {
  if (reply === '') return 'rejecting'
  if (reply.includes('not currently serving requests')) return 'no-quorum'
  if (/^Mode: read-only/m.test(reply)) return 'read-only'
  if (/^Mode: |not in the whitelist/m.test(reply)) return 'serving'
  throw new Error('the reply is not from ZooKeeper')
}

/**
 * Sends a four-letter command and returns the reply, which is empty if the server closes the connection
 * without one.
 */
export async function sendCommand(
  command: string,
  { endpoint, tls, timeoutMs }: ProbeOptions,
): Promise<string> {
  const socket = dial(endpoint, tls).setEncoding('utf8')
  const reply = new Promise<string>((resolve, reject) => {
    let text = ''
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => socket.write(command))
    socket.on('data', (chunk: string) => {
      text += chunk
      if (text.length > MAX_REPLY_LENGTH) reject(new Error('the reply is too long to be from ZooKeeper'))
    })
    // Some servers reset the connection right after their reply.
    socket.on('error', (error: Error) =>
      text === '' && !isConnectionReset(error) ? reject(error) : resolve(text),
    )
    socket.once('close', () => resolve(text))
  })
  try {
    return await withTimeout(timeoutMs, reply, true)
  } finally {
    socket.destroy()
  }
}
