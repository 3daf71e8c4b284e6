import type { ConnectionOptions } from 'node:tls'
import { describeEndpoint, type Endpoint } from './endpoints.js'
import { readStatus } from './four-letter-words.js'

const DIAGNOSIS_TIMEOUT_MS = 1_000
const DROPPED = 'the server dropped the connection during the handshake'

/** A server closed the connection instead of answering the handshake. The protocol gives no reason. */
export class HandshakeDroppedError extends Error {
  readonly #endpoint: Endpoint
  readonly #tls: ConnectionOptions | undefined

  constructor(endpoint: Endpoint, tls: ConnectionOptions | undefined, cause: Error | undefined) {
    super(
      `${DROPPED}: it may have no quorum, have reached maxClientCnxns, or ${tlsMismatch(tls)}`,
      cause && { cause },
    )
    this.#endpoint = endpoint
    this.#tls = tls
  }

  /** Returns a more specific error if the `srvr` command reveals the cause. Never rejects. */
  async diagnose(): Promise<Error> {
    const probe = { endpoint: this.#endpoint, tls: this.#tls, timeoutMs: DIAGNOSIS_TIMEOUT_MS }
    const status = await readStatus(probe).catch(() => undefined)
    const reasons = {
      'no-quorum': 'it has no quorum, or is still starting',
      'read-only': 'it is in read-only mode, because it has no quorum',
      rejecting: `it may have reached maxClientCnxns or maxCnxns, or ${tlsMismatch(this.#tls)}`,
    }
    if (status === undefined || status.state === 'serving') return this
    return new Error(`${DROPPED}: ${reasons[status.state]}`, { cause: this })
  }
}

function tlsMismatch(tls: ConnectionOptions | undefined): string {
  return tls === undefined ? 'expect TLS (zookeepers://)' : 'have other TLS settings'
}

/** Collects the errors of recent connection attempts, because the last error alone may hide the real cause. */
export class ConnectFailures {
  readonly #byAddress = new Map<string, Error>()

  /**
   * Records a failure, and keeps only the latest `limit` addresses. `endpoint` is undefined if the DNS lookup
   * failed.
   */
  add(endpoint: Endpoint | undefined, error: Error, limit: number): void {
    const address = endpoint === undefined ? 'DNS' : describeEndpoint(endpoint)
    this.#byAddress.delete(address)
    this.#byAddress.set(address, error)
    for (const old of [...this.#byAddress.keys()].slice(0, -limit)) this.#byAddress.delete(old)
  }

  clear(): void {
    this.#byAddress.clear()
  }

  /** Combines the recorded failures into one error. Returns undefined if there are none. */
  summary(): Error | undefined {
    return summarize([...this.#byAddress])
  }

  /** Like `summary`, but first probes the servers that dropped the handshake. Takes up to a second. */
  async diagnose(): Promise<Error | undefined> {
    const diagnosed = [...this.#byAddress].map(
      async ([address, error]) =>
        [address, error instanceof HandshakeDroppedError ? await error.diagnose() : error] as const,
    )
    return summarize(await Promise.all(diagnosed))
  }
}

function summarize(failures: readonly (readonly [string, Error])[]): Error | undefined {
  const last = failures.at(-1)?.[1]
  if (failures.every(([, { message }]) => message === last?.message)) return last
  const messages = failures.map(([address, { message }]) =>
    message.includes(address) ? message : `${address}: ${message}`,
  )
  return new Error(messages.sort().join('; '), { cause: last })
}
