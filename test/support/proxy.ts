/** A fault-injecting TCP proxy that parses Redis commands and replies. */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { RespConnection } from './resp-connection.ts'
import { freePort } from './ports.ts'
import { Connection } from './proxy-connection.ts'
import { Gate, Rules, toPredicate, toReplyPredicate } from './proxy-rules.ts'
import type { Match, Reply, ReplyMatch, Request } from './proxy-rules.ts'
import type { Value } from './resp.ts'

export type { Gate, Match, Reply, ReplyMatch, Request } from './proxy-rules.ts'

export interface ProxyOptions {
  /** The port of the upstream server. */
  readonly port: number
  /** The port to listen on. Defaults to a free one. */
  readonly listen?: number | undefined
  /**
   * Do not parse RESP. Each TCP chunk is one request, and the data that follows from the server is its reply.
   */
  readonly opaque?: boolean | undefined
  /** Called for every reply and message from the server, before any fault rule applies. */
  readonly onReply?: ((reply: Reply) => void) | undefined
}

/** Starts a proxy with no faults configured. */
export async function startProxy(options: ProxyOptions): Promise<Proxy> {
  const proxy = new Proxy(options.listen ?? (await freePort()), options)
  await proxy.accept()
  return proxy
}

/**
 * A running proxy. Its fault rules apply to all current and future connections.
 *
 * Each connection preserves order, as TCP does, so a held or delayed request also blocks later ones.
 * Reordering requires two connections or {@link Proxy.sendAgain}.
 */
export class Proxy implements Disposable {
  readonly port: number
  readonly url: string
  /** All client requests in order of arrival, including those that never reached the server. */
  readonly requests: Request[] = []
  readonly #rules = new Rules()
  readonly #connections = new Set<Connection>()
  readonly #onReply: (reply: Reply) => void
  readonly #opaque: boolean
  #target: number
  #accepted = 0
  #server: Server | undefined

  /** Use {@link startProxy}. */
  constructor(port: number, { port: target, opaque = false, onReply = () => undefined }: ProxyOptions) {
    this.port = port
    this.url = `redis://127.0.0.1:${port}`
    this.#target = target
    this.#opaque = opaque
    this.#onReply = onReply
  }

  /** The number of open client connections. */
  get connections(): number {
    return [...this.#connections].filter((connection) => connection.clientOpen).length
  }

  /** The number of client connections accepted so far. */
  get accepted(): number {
    return this.#accepted
  }

  /** Counts the matching requests received so far. */
  count(match?: Match): number {
    return match === undefined ? this.requests.length : this.requests.filter(toPredicate(match)).length
  }

  /** Clears all faults: releases held items, removes the rules, and accepts connections again. */
  async pass(): Promise<void> {
    this.#rules.clear()
    await this.accept()
  }

  /**
   * Silently discards all traffic and keeps the sockets open. Affected connections have lost bytes, so they
   * stay silent even after `pass`, until they are cut.
   */
  blackHole(): void {
    this.#rules.mute = true
    for (const connection of this.#connections) connection.mute()
  }

  /** Delays matching requests. */
  delayRequests(ms: number, match?: Match): void {
    this.#rules.requestDelays.push({ ms, match: toPredicate(match) })
  }

  /** Delays the replies to matching requests. */
  delayReplies(ms: number, match?: Match): void {
    this.#rules.replyDelays.push({ ms, match: toPredicate(match) })
  }

  /** Holds back matching requests, and with them all later requests on the same connection. */
  holdRequests(match?: Match): Gate<Request> {
    const gate = new Gate<Request>(toPredicate(match))
    this.#rules.requestGates.push(gate)
    return gate
  }

  /** Holds back matching replies, and with them all later replies on the same connection. */
  holdReplies(match?: ReplyMatch): Gate<Reply> {
    const gate = new Gate<Reply>(toReplyPredicate(match))
    this.#rules.replyGates.push(gate)
    return gate
  }

  /**
   * Lets the server execute the next `times` matching requests, then cuts both sockets instead of replying.
   */
  dropReply(match?: ReplyMatch, times = 1): void {
    this.#rules.replyDrops.push({ match: toReplyPredicate(match), remaining: times })
  }

  /** Silently discards matching replies and keeps the connection open. */
  loseReplies(match?: ReplyMatch): void {
    this.#rules.replyLosses.push(toReplyPredicate(match))
  }

  /** The next `times` matching requests never reach the server; both sockets are cut. */
  dropRequest(match?: Match, times = 1): void {
    this.#rules.requestDrops.push({ match: toPredicate(match), remaining: times })
  }

  /** Writes bytes, as if from the server, to every connection that has sent a matching request. */
  inject(bytes: string, match: Match): void {
    const recipients = new Set(this.requests.filter(toPredicate(match)).map(({ connection }) => connection))
    for (const connection of this.#connections) if (recipients.has(connection.id)) connection.inject(bytes)
  }

  /** Closes both sides of all connections and discards held items. */
  cutAll(): void {
    for (const connection of this.#connections) connection.cut()
  }

  /** Closes only the client sides. Held requests still reach the server when they are released. */
  cutClients(): void {
    for (const connection of this.#connections) connection.cutClient()
  }

  /**
   * Closes only the server sides, as a firewall would. Client connections stay open but silent until they are
   * cut.
   */
  cutServers(): void {
    for (const connection of this.#connections) connection.cutServer()
  }

  /** Refuses new connections and keeps the existing ones. */
  refuse(): void {
    // `close()` stops listening immediately. Only its callback waits for the open connections.
    this.#server?.close()
    this.#server = undefined
  }

  /** Accepts connections again after `refuse`. */
  accept(): Promise<void> {
    if (this.#server !== undefined) return Promise.resolve()
    const server = createServer((socket) => {
      this.#connect(socket)
    })
    this.#server = server
    return new Promise((resolve, reject) => {
      server.once('error', reject)
      server.listen({ port: this.port, host: '127.0.0.1' }, resolve)
    })
  }

  /** Routes new connections to another server, as after a failover. */
  retarget(port: number): void {
    this.#target = port
  }

  /**
   * Simulates a late duplicate by replaying a request on a new connection with the same user and database.
   */
  async sendAgain(request: Request): Promise<Value> {
    const isSetUp = ({ connection, name }: Request): boolean =>
      connection === request.connection && ['AUTH', 'HELLO', 'SELECT'].includes(name)
    const connection = await RespConnection.open(this.#target)
    try {
      for (const earlier of this.requests.filter(isSetUp)) await connection.sendBytes(earlier.bytes)
      return await connection.sendBytes(request.bytes)
    } finally {
      connection.close()
    }
  }

  /** Cuts everything and stops listening. */
  close(): void {
    this.refuse()
    this.cutAll()
    this.#rules.clear()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #connect(client: Socket): void {
    this.#accepted += 1
    const upstream = connect({ host: '127.0.0.1', port: this.#target, noDelay: true })
    const connection = new Connection({
      id: this.#accepted,
      client,
      upstream,
      rules: this.#rules,
      opaque: this.#opaque,
      onRequest: (request) => this.requests.push(request),
      onReply: this.#onReply,
      onEnd: () => this.#connections.delete(connection),
    })
    this.#connections.add(connection)
    if (this.#rules.mute) connection.mute()
  }
}
