import { isError } from '../../../../util/is-error.js'
import { ofOneNode, toPortError } from '../errors.js'

/** A library does not know what an address asks for; another one may. */
export class UnknownToLibrary extends TypeError {}

/** What goes wrong while a client connects. */
export interface Troubles {
  /** Gives the last error, which says more than the library's final error or our time-out. */
  readonly last: () => unknown
  /** Rejects when a server refuses who comes: by itself the client may go on asking. Never resolves. */
  readonly refused: Promise<never>
}

/** Matches a server's refusal, also inside a library's own message. The last alternative is valkey-glide's wording. */
const UNWELCOME = /\b(WRONGPASS|NOAUTH|NOPERM|No such master|refused to switch database)\b/

/** Whether a server has refused what is asked of it, or whoever asks: trying again is of no use. */
export function isRefusal(error: unknown): boolean {
  return (
    UNWELCOME.test(String(error)) || toPortError({ error, unbroken: true, cluster: true }).kind === 'refused'
  )
}

/** Listens to a client of ours from now on. Later trouble shows in the calls, and must not end the process. */
export function troublesOf(client: {
  on(event: 'error', listener: (error: unknown) => void): unknown
}): Troubles {
  let last: unknown
  const refused = new Promise<never>((_resolve, reject) => {
    client.on('error', (error) => {
      last = causeOf(error)
      if (isRefusal(last)) reject(isError(last) ? last : new Error(String(last)))
    })
  })
  refused.catch(() => undefined)
  return { last: () => last, refused }
}

/** Gives the last node's error where an ioredis cluster could use none of its nodes. */
function causeOf(error: unknown): unknown {
  const ofNode = ofOneNode(error)
  return isError(ofNode) ? ofNode : error
}
