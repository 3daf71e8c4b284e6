import { backoffMs } from '../../../util/timeouts.ts'
import { shuffled } from '../../../util/objects.ts'
import type { Host } from '../../address/syntax.ts'
import { groupByFamily, resolveEndpoints, withLookupTimeout, type Endpoint } from './endpoints.ts'

const INITIAL_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 1_000

/**
 * Cycles through every address of every server, in random order so that clients spread over the ensemble.
 * Each pass through the list resolves the host names again, because a replaced server may have a new address.
 */
export class ServerList {
  readonly #servers: readonly Host[]
  /** How many addresses each server had at its last lookup. */
  readonly #addressCounts = new Map<Host, number>()
  /** The current server's addresses that have not been tried yet. */
  #untriedEndpoints: Endpoint[] = []
  /** Gives a lookup's result to the latest call of `next`, if that still waits. */
  #onResolved: ((endpoints: Endpoint[]) => void) | undefined
  #lastEndpoint: Endpoint | undefined
  #nextIndex = 0
  #failedServerCount = 0

  constructor(servers: readonly Host[]) {
    this.#servers = shuffled(servers)
  }

  /**
   * The total number of IP addresses of all servers. A server that has not been resolved yet counts as one.
   */
  get size(): number {
    return this.#servers.reduce((sum, server) => sum + (this.#addressCounts.get(server) ?? 1), 0)
  }

  /**
   * Returns the next address to try. Rejects if no host name resolves within `timeoutMs`. An overdue lookup goes on
   * beside the next one, and the first to succeed is used.
   */
  async next(timeoutMs: number): Promise<Endpoint> {
    if (this.#untriedEndpoints.length === 0) await this.#resolveNextServer(timeoutMs)
    this.#lastEndpoint = this.#untriedEndpoints.shift()
    if (this.#lastEndpoint === undefined) throw new Error('the host name has no IP address')
    return this.#lastEndpoint
  }

  /**
   * Records a failed connection attempt, and returns the delay in ms before the next one. The delay is 0
   * until every server has been tried.
   */
  recordFailure(): number {
    if (this.#untriedEndpoints.length > 0) return 0
    this.#failedServerCount += 1
    const roundCount = this.#failedServerCount / this.#servers.length
    if (!Number.isInteger(roundCount)) return 0
    return backoffMs(roundCount - 1, INITIAL_BACKOFF_MS, MAX_BACKOFF_MS) * (0.5 + Math.random() / 2)
  }

  /**
   * Records a successful connection. Resets the backoff and discards the cached IP addresses, so that the
   * next reconnect resolves them again.
   */
  recordSuccess(): void {
    this.#failedServerCount = 0
    this.#untriedEndpoints = []
  }

  async #resolveNextServer(timeoutMs: number): Promise<void> {
    const server = this.#servers[this.#nextIndex++ % this.#servers.length]
    if (server === undefined) throw new RangeError('An ensemble needs at least one server')
    const resolved = new Promise<Endpoint[]>((resolve, reject) => {
      this.#onResolved = resolve
      this.#resolve(server).then((endpoints) => this.#onResolved?.(endpoints), reject)
    })
    this.#untriedEndpoints = await withLookupTimeout(server, timeoutMs, resolved)
  }

  async #resolve(server: Host): Promise<Endpoint[]> {
    const endpoints = groupByFamily(await resolveEndpoints(server)).flatMap(shuffled)
    this.#addressCounts.set(server, Math.max(1, endpoints.length))
    // The address that has just failed goes last.
    const sortRank = ({ ip, port }: Endpoint): number =>
      Number(ip === this.#lastEndpoint?.ip && port === this.#lastEndpoint.port)
    return endpoints.sort((a, b) => sortRank(a) - sortRank(b))
  }
}
