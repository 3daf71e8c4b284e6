/** A raw connection for inspecting a server's state and recording its pub/sub messages. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { eventually } from './eventually.ts'
import { RespConnection } from './resp-connection.ts'
import { encode, Splitter, type Value } from './resp.ts'

/** A published message. */
export interface Message {
  readonly channel: string
  readonly payload: string
}

/** Connects to a server on this machine. */
export async function raw(port: number): Promise<Raw> {
  return new Raw(port, await RespConnection.open(port))
}

/** Sends commands in order over one connection. Create one with {@link raw}. */
export class Raw implements AsyncDisposable {
  readonly #port: number
  readonly #connection: RespConnection
  readonly #subscriptions: Messages[] = []

  constructor(port: number, connection: RespConnection) {
    this.#port = port
    this.#connection = connection
  }

  /** Sends a command. Rejects with the server's message on an error reply. */
  command(...argv: readonly (string | number)[]): Promise<Value> {
    return this.#connection.send(...argv)
  }

  /** Opens a separate connection that subscribes to the given channels, or to all channels for `*`. */
  async subscribe(...channels: readonly string[]): Promise<Messages> {
    const socket = connect({ host: '127.0.0.1', port: this.#port, noDelay: true })
    await once(socket, 'connect')
    const messages = new Messages(this, socket)
    this.#subscriptions.push(messages)
    await messages.subscribe(channels)
    return messages
  }

  [Symbol.asyncDispose](): Promise<void> {
    for (const messages of this.#subscriptions) messages.close()
    this.#connection.close()
    return Promise.resolve()
  }
}

const FENCE = 'fence:of:the:test'
let fences = 0

/** Records the messages of a subscription. Create one with {@link Raw.subscribe}. */
export class Messages {
  readonly #raw: Raw
  readonly #socket: Socket
  readonly #splitter = new Splitter()
  // Each recorder has its own fence channel, so that concurrent recorders do not interfere.
  readonly #fence = `${FENCE}:${++fences}`
  #confirmed = 0
  #fences = 0
  #fencesSeen = 0
  #arrived: Message[] = []

  constructor(owner: Raw, socket: Socket) {
    this.#raw = owner
    this.#socket = socket
    socket.on('error', () => undefined)
    socket.on('data', (chunk: Buffer) => {
      for (const { value } of this.#splitter.push(chunk)) this.#receive(value)
    })
  }

  async subscribe(channels: readonly string[]): Promise<void> {
    const all = channels.includes('*')
    const argv = all ? ['PSUBSCRIBE', '*'] : ['SUBSCRIBE', ...channels, this.#fence]
    this.#socket.write(encode(argv))
    await eventually(() => this.#confirmed === argv.length - 1, 'the subscription is confirmed')
  }

  /**
   * Returns all messages published since the last call. It publishes a fence message and waits for it, which
   * is enough because the server delivers in order.
   */
  async take(): Promise<readonly Message[]> {
    this.#fences += 1
    await this.#raw.command('PUBLISH', this.#fence, this.#fences)
    await eventually(() => this.#fencesSeen === this.#fences, 'the fence arrives')
    const arrived = this.#arrived
    this.#arrived = []
    return arrived
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(value: Value): void {
    if (!Array.isArray(value)) return
    const [kind, ...rest] = value.map(String)
    if (kind === 'subscribe' || kind === 'psubscribe') this.#confirmed += 1
    const [channel = '', payload = ''] = rest.slice(-2)
    if (channel === this.#fence) this.#fencesSeen = Number(payload)
    if (channel.startsWith(FENCE)) return
    if (kind === 'message' || kind === 'pmessage') this.#arrived.push({ channel, payload })
  }
}
