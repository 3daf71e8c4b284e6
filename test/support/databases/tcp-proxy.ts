/** The way to a database, for faults of links: it passes bytes, and stops at statements that a test waits for. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '../ports.js'

/** A statement that was stopped. */
export interface HeldStatement {
  /** Resolves when it is there. */
  readonly reached: Promise<void>
  /** Resolves when that connection to the server is over. */
  readonly ended: Promise<void>
  /** Lets it go on, and all that came behind it. */
  release(): void
}

interface PendingHold {
  readonly pattern: RegExp
  readonly take: (link: ProxiedConnection) => void
}

export interface TcpProxyOptions {
  /** Who comes before the server listens waits for it here, and is not hung up on. */
  readonly waitForServer?: boolean
}

const RETRY_MS = 20

/** Opens a way to the server on this port. */
export async function startTcpProxy(target: number, options: TcpProxyOptions = {}): Promise<TcpProxy> {
  const cable = new TcpProxy(await freePort(), target, options)
  await cable.listen()
  return cable
}

export class TcpProxy implements Disposable {
  readonly port: number
  /** All that clients have sent, also what was stopped. Statements are readable in it. */
  readonly sent: string[] = []
  /** How many bytes have passed, in both directions. */
  bytes = 0
  readonly #connections = new Set<ProxiedConnection>()
  readonly #server: Server
  readonly #requests: PendingHold[] = []
  readonly #replies: PendingHold[] = []
  #target: number
  #severed = false

  /** Use {@link startTcpProxy}. */
  constructor(port: number, target: number, { waitForServer = false }: TcpProxyOptions) {
    this.port = port
    this.#target = target
    this.#server = createServer((client) => {
      if (waitForServer) void this.#connectLater(client)
      else this.#connect(client, this.#dial())
    })
  }

  listen(): Promise<void> {
    return new Promise((resolve) => this.#server.listen(this.port, '127.0.0.1', resolve))
  }

  /** Connections to the server that are open now. */
  get openConnections(): number {
    return [...this.#connections].filter(({ server }) => !server.destroyed).length
  }

  /** How many statements like this one were sent. */
  count(pattern: RegExp): number {
    return this.sent.filter((text) => pattern.test(text)).length
  }

  /** Stops the next statement like this one on its way to the server. */
  holdRequest(pattern: RegExp): HeldStatement {
    return holdAt(this.#requests, pattern, (link) => link.toServer)
  }

  /** Lets the server do the next statement like this one, and stops its answer. */
  holdReply(pattern: RegExp): HeldStatement {
    return holdAt(this.#replies, pattern, (link) => link.toClient)
  }

  /** Nothing passes any more over the links that are open, and nobody is told. */
  mute(): void {
    for (const link of this.#connections) link.mute()
  }

  /** The same, and the server's side is closed, as by a firewall; links that are opened later are no better. */
  sever(): void {
    this.#severed = true
    for (const link of this.#connections) link.sever()
  }

  /** Cuts the clients' sides only: what is stopped still reaches the server when it is let go. */
  cutClients(): void {
    for (const link of this.#connections) link.client.destroy()
  }

  /** Later links lead to another server. */
  retarget(port: number): void {
    this.#target = port
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const { client, server } of this.#connections)
      for (const socket of [client, server]) socket.destroy()
  }

  #dial(): Socket {
    return connect({ host: '127.0.0.1', port: this.#target, noDelay: true })
  }

  async #connectLater(client: Socket): Promise<void> {
    client.on('error', () => undefined)
    while (this.#server.listening && !client.destroyed) {
      const server = this.#dial()
      const isThere = await once(server, 'connect').then(
        () => true,
        () => false,
      )
      if (isThere) {
        this.#connect(client, server)
        return
      }
      await sleep(RETRY_MS)
    }
    client.destroy()
  }

  #connect(client: Socket, server: Socket): void {
    const link = new ProxiedConnection(client, server)
    this.#connections.add(link)
    if (this.#severed) link.sever()
    client.on('data', (bytes: Buffer) => {
      const text = bytes.toString('latin1')
      this.sent.push(text)
      for (const list of [this.#requests, this.#replies]) {
        const at = list.findIndex(({ pattern }) => pattern.test(text))
        if (at >= 0) for (const { take } of list.splice(at, 1)) take(link)
      }
      link.toServer.pass(bytes)
    })
    link.server.on('data', (bytes: Buffer) => link.toClient.pass(bytes))
    for (const socket of [client, server]) socket.on('data', ({ length }: Buffer) => (this.bytes += length))
  }
}

function holdAt(
  list: PendingHold[],
  pattern: RegExp,
  laneOf: (link: ProxiedConnection) => Pipe,
): HeldStatement {
  const stopped = new Promise<ProxiedConnection>((resolve) => {
    const take = (link: ProxiedConnection): void => {
      laneOf(link).close()
      resolve(link)
    }
    list.push({ pattern, take })
  })
  return {
    reached: stopped.then(() => undefined),
    ended: stopped.then(({ ended }) => ended),
    release: () => void stopped.then((link) => laneOf(link).open()),
  }
}

/** One direction. */
class Pipe {
  readonly #to: Socket
  #held: Buffer[] | undefined
  #ending = false

  constructor(to: Socket) {
    this.#to = to
  }

  pass(bytes: Buffer): void {
    if (this.#held === undefined) this.#to.write(bytes)
    else this.#held.push(bytes)
  }

  close(): void {
    this.#held ??= []
  }

  open(): void {
    for (const bytes of this.#held ?? []) this.#to.write(bytes)
    this.#held = undefined
    if (this.#ending) this.#to.end()
  }

  /** Behind what is stopped. */
  end(): void {
    this.#ending = true
    if (this.#held === undefined) this.#to.end()
  }
}

/** One connection of a client, and that to the server behind it. */
class ProxiedConnection {
  readonly client: Socket
  readonly server: Socket
  readonly toServer: Pipe
  readonly toClient: Pipe
  readonly ended: Promise<void>
  #severed = false

  constructor(client: Socket, server: Socket) {
    this.client = client.setNoDelay()
    this.server = server
    this.toServer = new Pipe(server)
    this.toClient = new Pipe(client)
    for (const socket of [client, server]) socket.on('error', () => undefined)
    this.ended = new Promise((resolve) => server.once('close', () => resolve()))
    client.on('close', () => this.toServer.end())
    server.on('close', () => {
      if (!this.#severed) this.toClient.end()
    })
  }

  mute(): void {
    this.toServer.close()
    this.toClient.close()
  }

  sever(): void {
    this.#severed = true
    this.mute()
    this.server.destroy()
  }
}
