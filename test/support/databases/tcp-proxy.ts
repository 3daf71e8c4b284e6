/** A TCP proxy for database tests. It forwards bytes, and can hold back statements that match a pattern. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '../ports.ts'

/** A statement, or its reply, that the proxy holds back. */
export interface HeldStatement {
  /** Resolves when the statement has reached the proxy. */
  readonly reached: Promise<void>
  /** Resolves when the statement's connection to the server has closed. */
  readonly ended: Promise<void>
  /** Forwards the held data and everything queued after it. */
  release(): void
}

interface PendingHold {
  readonly pattern: RegExp
  readonly take: (connection: ProxiedConnection) => void
}

export interface TcpProxyOptions {
  /** Keep a client waiting until the server listens, instead of closing its connection. */
  readonly waitForServer?: boolean
}

const RETRY_MS = 20

/** Starts a proxy in front of the server on port `target`. */
export async function startTcpProxy(target: number, options: TcpProxyOptions = {}): Promise<TcpProxy> {
  const proxy = new TcpProxy(await freePort(), target, options)
  await proxy.listen()
  return proxy
}

export class TcpProxy implements Disposable {
  readonly port: number
  /** Everything that clients have sent, including held data, as Latin-1 text. */
  readonly sent: string[] = []
  /** The number of bytes received from both sides. */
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

  /** The number of open connections to the server. */
  get openConnections(): number {
    return [...this.#connections].filter(({ server }) => !server.destroyed).length
  }

  /** Counts the sent chunks that match the pattern. */
  count(pattern: RegExp): number {
    return this.sent.filter((text) => pattern.test(text)).length
  }

  /** Holds back the next matching statement before it reaches the server. */
  holdRequest(pattern: RegExp): HeldStatement {
    return holdAt(this.#requests, pattern, (connection) => connection.toServer)
  }

  /** Lets the server execute the next matching statement, and holds back the reply. */
  holdReply(pattern: RegExp): HeldStatement {
    return holdAt(this.#replies, pattern, (connection) => connection.toClient)
  }

  /** Stops forwarding on the open connections without closing them. */
  mute(): void {
    for (const connection of this.#connections) connection.mute()
  }

  /** Like `mute`, but also closes the server side, as a firewall would. Applies to later connections too. */
  sever(): void {
    this.#severed = true
    for (const connection of this.#connections) connection.sever()
  }

  /** Closes only the client sides. Held statements still reach the server when they are released. */
  cutClients(): void {
    for (const connection of this.#connections) connection.client.destroy()
  }

  /** Routes new connections to another server. */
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
      const connected = await once(server, 'connect').then(
        () => true,
        () => false,
      )
      if (connected) {
        this.#connect(client, server)
        return
      }
      await sleep(RETRY_MS)
    }
    client.destroy()
  }

  #connect(client: Socket, server: Socket): void {
    const connection = new ProxiedConnection(client, server)
    this.#connections.add(connection)
    if (this.#severed) connection.sever()
    client.on('data', (bytes: Buffer) => {
      const text = bytes.toString('latin1')
      this.sent.push(text)
      for (const list of [this.#requests, this.#replies]) {
        const at = list.findIndex(({ pattern }) => pattern.test(text))
        if (at >= 0) for (const { take } of list.splice(at, 1)) take(connection)
      }
      connection.toServer.pass(bytes)
    })
    connection.server.on('data', (bytes: Buffer) => connection.toClient.pass(bytes))
    for (const socket of [client, server]) socket.on('data', ({ length }: Buffer) => (this.bytes += length))
  }
}

function holdAt(
  list: PendingHold[],
  pattern: RegExp,
  pipeOf: (connection: ProxiedConnection) => Pipe,
): HeldStatement {
  const stopped = new Promise<ProxiedConnection>((resolve) => {
    const take = (connection: ProxiedConnection): void => {
      pipeOf(connection).close()
      resolve(connection)
    }
    list.push({ pattern, take })
  })
  return {
    reached: stopped.then(() => undefined),
    ended: stopped.then(({ ended }) => ended),
    release: () => void stopped.then((connection) => pipeOf(connection).open()),
  }
}

/** One direction of a connection, which can be paused. */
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

  /** Ends the socket once the held data has been forwarded. */
  end(): void {
    this.#ending = true
    if (this.#held === undefined) this.#to.end()
  }
}

/** A client connection and its upstream connection to the server. */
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
