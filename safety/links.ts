/** A worker's own ways to the servers: a proxy before each of them, and faults on all of them at once. */
import { startProxy, type Proxy, type Reply, type ReplyMatch } from '../test/support/proxy.js'

export class Links implements Disposable {
  readonly #proxies: readonly Proxy[]

  private constructor(proxies: readonly Proxy[]) {
    this.#proxies = proxies
  }

  /** To the servers at these ports. `listen`: to what each of them says, if anybody wants to. `foreign`: not to Redis. */
  static async open(
    targets: readonly number[],
    { listen, foreign }: { listen?: (way: number) => (reply: Reply) => void; foreign?: boolean } = {},
  ): Promise<Links> {
    const proxies = targets.map((port, way) => startProxy({ port, foreign, onReply: listen?.(way) }))
    return new Links(await Promise.all(proxies))
  }

  /** The ways to some of the servers only. */
  part(places: readonly number[]): Links {
    return new Links(places.flatMap((place) => this.#proxies[place] ?? []))
  }

  /** What the worker connects to, in the order of the servers. */
  get ports(): readonly number[] {
    return this.#proxies.map(({ port }) => port)
  }

  /** Ends every fault; links that have lost bytes stay mute until they are cut. */
  async pass(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.pass()))
  }

  cutAll(): void {
    for (const proxy of this.#proxies) proxy.cutAll()
  }

  /** The worker's sides only: what is held of its requests still arrives when it is let go. */
  cutClients(): void {
    for (const proxy of this.#proxies) proxy.cutClients()
  }

  /** No new links until `pass`; those that are open stay. */
  refuse(): void {
    for (const proxy of this.#proxies) proxy.refuse()
  }

  /** Swallows everything, and nobody is told. */
  blackHole(): void {
    for (const proxy of this.#proxies) proxy.blackHole()
  }

  holdRequests(): void {
    for (const proxy of this.#proxies) proxy.holdRequests()
  }

  /** Only on links that are open now. */
  holdRequestsOfNow(): void {
    for (const proxy of this.#proxies) {
      const newest = proxy.accepted
      proxy.holdRequests(({ connection }) => connection <= newest)
    }
  }

  holdReplies(): void {
    for (const proxy of this.#proxies) proxy.holdReplies()
  }

  delayRequests(ms: number): void {
    for (const proxy of this.#proxies) proxy.delayRequests(ms)
  }

  delayReplies(ms: number): void {
    for (const proxy of this.#proxies) proxy.delayReplies(ms)
  }

  /** Each server executes the next `times` requests that match; instead of the reply the link is cut. */
  dropReply(match: ReplyMatch, times: number): void {
    for (const proxy of this.#proxies) proxy.dropReply(match, times)
  }

  /** The servers' sides only: the worker's stay open, and mute. */
  cutServers(): void {
    for (const proxy of this.#proxies) proxy.cutServers()
  }

  /** Swallows the replies that match, until `pass`. */
  loseReplies(match: ReplyMatch): void {
    for (const proxy of this.#proxies) proxy.loseReplies(match)
  }

  /** New links go to another server from now on. For shapes that show their workers one server. */
  retarget(port: number): void {
    for (const proxy of this.#proxies) proxy.retarget(port)
  }

  /** Forgets what was sent so far. */
  forget(): void {
    for (const proxy of this.#proxies) proxy.requests.length = 0
  }

  [Symbol.dispose](): void {
    for (const proxy of this.#proxies) proxy.close()
  }
}
