import type { ZooKeeperServer } from './address.js'
import { growingPause } from '../../../growing-pause.js'

const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 1_000

/** The servers of an ensemble, in an order of this process's own, so that the clients spread over them. */
export class ServerList {
  readonly #servers: readonly ZooKeeperServer[]
  #next = 0
  #failed = 0

  constructor(servers: readonly ZooKeeperServer[]) {
    const ranked = servers.map((server) => ({ server, rank: Math.random() }))
    this.#servers = ranked.sort((a, b) => a.rank - b.rank).map(({ server }) => server)
  }

  /** The one after the last. */
  next(): ZooKeeperServer {
    const server = this.#servers[this.#next % this.#servers.length]
    if (server === undefined) throw new RangeError('An ensemble has at least one server')
    this.#next += 1
    return server
  }

  /** How often all of them have failed since the last one that did not. */
  get failedRounds(): number {
    return Math.floor(this.#failed / this.#servers.length)
  }

  /** Notes a failure. Returns how long to wait before the next try: not at all before all have had one. */
  failed(): number {
    this.#failed += 1
    if (this.#failed % this.#servers.length !== 0) return 0
    const pauseMs = growingPause(this.failedRounds - 1, FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    return pauseMs * (0.5 + Math.random() / 2)
  }

  /** Notes that a server has served for a while. */
  served(): void {
    this.#failed = 0
  }
}
