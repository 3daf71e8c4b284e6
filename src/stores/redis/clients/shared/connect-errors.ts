import type { RedisAddress } from '../../../address/redis.js'
import { isError } from '../../../../util/errors.js'
import { nodeErrorOf, toAdapterError } from '../errors.js'

/** A library does not know what an address asks for; another one may. */
export class UnsupportedAddressError extends TypeError {}

/**
 * `full`: the library's default, with HELLO, CLIENT SETINFO or INFO. `minimal`: only AUTH and SELECT, over RESP2.
 * Both use the same credentials and TLS settings.
 */
export type Handshake = 'full' | 'minimal'

/** What goes wrong while a client connects. */
export interface ConnectErrors {
  /** Gives the last error, which says more than the library's final error or our time-out. */
  readonly last: () => unknown
  /** Rejects when a server refuses the login or the handshake, which the client may retry forever. Never resolves. */
  readonly refused: Promise<never>
  /** Whether an error may be the answer to a command of the full handshake. */
  readonly blamesHandshake: (error: unknown) => boolean
}

/** Matches a server's refusal, also inside a library's own message. The last alternative is valkey-glide's wording. */
const REFUSAL = /\b(WRONGPASS|NOAUTH|NOPERM|No such master|refused to switch database)\b/

const NO_HANDSHAKE_COMMAND = /\bNOPROTO\b|(unknown|unsupported) command\W+(hello|info)\b/i
const HUNG_UP = /Connection is closed|Socket closed unexpectedly|ECONNRESET|EPIPE/

/** Whether a server has refused what is asked of it, or whoever asks: trying again is of no use. */
export function isRefusal(error: unknown): boolean {
  return (
    REFUSAL.test(String(error)) ||
    toAdapterError({ error, sameConnection: true, cluster: true }).kind === 'refused'
  )
}

/** Listens to a client of ours from now on. Later trouble shows in the calls, and must not end the process. */
export function watchConnectErrors(
  client: { on(event: 'error', listener: (error: unknown) => void): unknown },
  { kind }: RedisAddress,
): ConnectErrors {
  // twemproxy hangs up on commands that it lacks. Among several servers, a hang-up is the fault of just one.
  const mayBeProxy = kind === 'server' || kind === 'socket'
  const blamesHandshake = (error: unknown): boolean =>
    NO_HANDSHAKE_COMMAND.test(String(error)) || (mayBeProxy && HUNG_UP.test(String(error)))
  let last: unknown
  const refused = new Promise<never>((_resolve, reject) => {
    client.on('error', (error) => {
      last = causeOf(error)
      if (isRefusal(last) || blamesHandshake(last)) reject(isError(last) ? last : new Error(String(last)))
    })
  })
  refused.catch(() => undefined)
  return { last: () => last, refused, blamesHandshake }
}

/** Gives the last node's error where an ioredis cluster could use none of its nodes. */
function causeOf(error: unknown): unknown {
  const nodeError = nodeErrorOf(error)
  return isError(nodeError) ? nodeError : error
}
