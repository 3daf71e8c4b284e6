import type { ConnectionOptions } from 'node:tls'
import { describeEndpoint, type Endpoint } from './endpoints.ts'
import { readStatus } from './four-letter-words.ts'

const DIAGNOSIS_TIMEOUT_MS = 1_000
const HANDSHAKE_DROPPED_MESSAGE = 'the server dropped the connection during the handshake'

/** A server closed the connection instead of answering the handshake. The protocol gives no reason. */
export class HandshakeDroppedError extends Error {
  readonly #endpoint: Endpoint
  readonly #tls: ConnectionOptions | undefined

  constructor(endpoint: Endpoint, tls: ConnectionOptions | undefined, cause: Error | undefined) {
    super(
      `${HANDSHAKE_DROPPED_MESSAGE}: it may have no quorum, have reached maxClientCnxns, or ${describeTlsMismatch(tls)}`,
      cause && { cause },
    )
    this.#endpoint = endpoint
    this.#tls = tls
  }

  /** Returns a more specific error if the `srvr` command reveals the cause. Never rejects. */
  async diagnose(): Promise<Error> {
    const probeOptions = { endpoint: this.#endpoint, tls: this.#tls, timeoutMs: DIAGNOSIS_TIMEOUT_MS }
    const status = await readStatus(probeOptions).catch(() => undefined)
    const reasonByState = {
      'no-quorum': 'it has no quorum, or is still starting',
      'read-only': 'it is in read-only mode, because it has no quorum',
      rejecting: `it may have reached maxClientCnxns or maxCnxns, or ${describeTlsMismatch(this.#tls)}`,
    }
    if (status === undefined || status.state === 'serving') return this
    return new Error(`${HANDSHAKE_DROPPED_MESSAGE}: ${reasonByState[status.state]}`, { cause: this })
  }
}

function describeTlsMismatch(tls: ConnectionOptions | undefined): string {
  return tls === undefined ? 'expect TLS (zookeepers://)' : 'use different TLS settings'
}

/** Collects the errors of recent connection attempts, because the last error alone may hide the real cause. */
export class ConnectFailures {
  readonly #errorsByAddress = new Map<string, Error>()

  /**
   * Records why connecting to an address failed. Keeps the errors of at most `maxAddresses` addresses,
   * dropping the oldest. `endpoint` is undefined if the DNS lookup failed.
   */
  add(endpoint: Endpoint | undefined, error: Error, maxAddresses: number): void {
    const address = endpoint === undefined ? 'DNS' : describeEndpoint(endpoint)
    this.#errorsByAddress.delete(address)
    this.#errorsByAddress.set(address, error)
    for (const oldAddress of [...this.#errorsByAddress.keys()].slice(0, -maxAddresses))
      this.#errorsByAddress.delete(oldAddress)
  }

  clear(): void {
    this.#errorsByAddress.clear()
  }

  /** Combines the recorded failures into one error. Returns undefined if there are none. */
  summary(): Error | undefined {
    return summarize([...this.#errorsByAddress])
  }

  /** Like `summary`, but first probes the servers that dropped the handshake. Takes up to a second. */
  async diagnose(): Promise<Error | undefined> {
    const diagnoses = [...this.#errorsByAddress].map(
      async ([address, error]) =>
        [address, error instanceof HandshakeDroppedError ? await error.diagnose() : error] as const,
    )
    return summarize(await Promise.all(diagnoses))
  }
}

function summarize(failures: readonly (readonly [string, Error])[]): Error | undefined {
  const lastError = failures.at(-1)?.[1]
  if (failures.every(([, { message }]) => message === lastError?.message)) return lastError
  const messages = failures.map(([address, { message }]) =>
    message.includes(address) ? message : `${address}: ${message}`,
  )
  return new Error(messages.sort().join('; '), { cause: lastError })
}
