/** A worker's network: one proxy for each server. Each method injects its fault on all of the proxies. */
import { startProxy, type Proxy, type Reply, type ReplyMatch } from '../../test/support/proxy.ts'

export class WorkerNetwork implements Disposable {
  readonly #proxies: readonly Proxy[]

  private constructor(proxies: readonly Proxy[]) {
    this.#proxies = proxies
  }

  /**
   * Starts a proxy for each port in `targets`. `listen` creates a reply observer for each proxy. Set `opaque`
   * if the servers do not speak the Redis protocol.
   */
  static async open(
    targets: readonly number[],
    { listen, opaque }: { listen?: (index: number) => (reply: Reply) => void; opaque?: boolean } = {},
  ): Promise<WorkerNetwork> {
    const proxies = targets.map((port, index) => startProxy({ port, opaque, onReply: listen?.(index) }))
    return new WorkerNetwork(await Promise.all(proxies))
  }

  /**
   * Returns a network that contains only the proxies at these indexes, so that a fault can affect only some
   * servers.
   */
  subset(indexes: readonly number[]): WorkerNetwork {
    return new WorkerNetwork(indexes.flatMap((index) => this.#proxies[index] ?? []))
  }

  /** The proxy ports that the worker connects to, in server order. */
  get ports(): readonly number[] {
    return this.#proxies.map(({ port }) => port)
  }

  /**
   * Ends all network faults, so that traffic flows again. A connection whose data was discarded stays silent
   * until it is closed.
   */
  async pass(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.pass()))
  }

  cutAll(): void {
    for (const proxy of this.#proxies) proxy.cutAll()
  }

  /**
   * Closes only the worker's side of each connection. Withheld requests still reach the server when they are
   * released.
   */
  cutClients(): void {
    for (const proxy of this.#proxies) proxy.cutClients()
  }

  /** Refuses new connections until `pass` is called. Open connections stay. */
  refuse(): void {
    for (const proxy of this.#proxies) proxy.refuse()
  }

  /** Silently discards all traffic. */
  blackHole(): void {
    for (const proxy of this.#proxies) proxy.blackHole()
  }

  holdRequests(): void {
    for (const proxy of this.#proxies) proxy.holdRequests()
  }

  /** Withholds requests on the connections that are open now, but not on later ones. */
  holdRequestsOnOpenConnections(): void {
    for (const proxy of this.#proxies) {
      const newestConnectionId = proxy.accepted
      proxy.holdRequests(({ connection }) => connection <= newestConnectionId)
    }
  }

  holdReplies(): void {
    for (const proxy of this.#proxies) proxy.holdReplies()
  }

  delayRequests(latencyMs: number): void {
    for (const proxy of this.#proxies) proxy.delayRequests(latencyMs)
  }

  delayReplies(latencyMs: number): void {
    for (const proxy of this.#proxies) proxy.delayReplies(latencyMs)
  }

  /** Lets each server execute the next `times` matching requests, then cuts the connection instead of replying. */
  dropReply(match: ReplyMatch, times: number): void {
    for (const proxy of this.#proxies) proxy.dropReply(match, times)
  }

  /** Closes only the server's side of each connection. The worker's side stays open and silent. */
  cutServers(): void {
    for (const proxy of this.#proxies) proxy.cutServers()
  }

  /** Discards matching replies until `pass` is called. */
  loseReplies(match: ReplyMatch): void {
    for (const proxy of this.#proxies) proxy.loseReplies(match)
  }

  /**
   * Forwards new connections to another server. This simulates a failover for workers that know only one
   * address.
   */
  retarget(port: number): void {
    for (const proxy of this.#proxies) proxy.retarget(port)
  }

  /** Clears the proxies' request logs to free memory. */
  clearRequestLogs(): void {
    for (const proxy of this.#proxies) proxy.requests.length = 0
  }

  [Symbol.dispose](): void {
    for (const proxy of this.#proxies) proxy.close()
  }
}
