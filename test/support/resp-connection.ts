/**
 * A minimal RESP connection for setting up and inspecting a server without a client library. It retries only
 * on LOADING.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import type { Access } from './access.ts'
import { encode, Splitter, type Value } from './resp.ts'

const LOADING_TRIES = 200
const LOADING_PAUSE_MS = 50

interface Pending {
  readonly bytes: Buffer
  resolve(value: Value): void
  reject(error: Error): void
}

/** Sends commands in order over one socket. An error reply rejects. */
export class RespConnection implements AsyncDisposable {
  readonly #socket: Socket
  readonly #splitter = new Splitter()
  readonly #pending: Pending[] = []

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => {
      this.#receive(chunk)
    })
    socket.on('error', () => undefined)
    socket.on('close', () => {
      for (const call of this.#pending.splice(0))
        call.reject(new Error(`the connection was closed before the reply to ${describeCommand(call.bytes)}`))
    })
  }

  /** Opens a connection to a server on this machine. */
  static async open(port: number, { tls, password }: Access = {}): Promise<RespConnection> {
    const address = { host: '127.0.0.1', port, noDelay: true }
    const socket = tls === undefined ? connect(address) : connectTls({ ...address, ca: tls.ca })
    await new Promise<void>((resolve, reject) => {
      socket.once('error', reject)
      socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
        socket.off('error', reject)
        resolve()
      })
    })
    const connection = new RespConnection(socket)
    try {
      if (password !== undefined) await connection.send('AUTH', password)
      return connection
    } catch (error) {
      connection.close()
      throw error
    }
  }

  async send(...command: readonly (string | number)[]): Promise<Value> {
    const bytes = encode(command.map(String))
    for (let times = 0; ; times++) {
      try {
        return await this.sendBytes(bytes)
      } catch (error) {
        // A replica briefly refuses all commands while it loads its primary's data.
        if (times === LOADING_TRIES || !(error as Error).message.startsWith('LOADING ')) throw error
      }
      await sleep(LOADING_PAUSE_MS)
    }
  }

  /** Sends one already encoded command. */
  sendBytes(bytes: Buffer): Promise<Value> {
    if (this.#socket.destroyed) return Promise.reject(new Error('the connection was closed'))
    return new Promise((resolve, reject) => {
      this.#pending.push({ bytes, resolve, reject })
      this.#socket.write(bytes)
    })
  }

  close(): void {
    this.#socket.destroy()
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close()
    return Promise.resolve()
  }

  #receive(chunk: Buffer): void {
    for (const { value } of this.#splitter.push(chunk)) {
      const call = this.#pending.shift()
      if (value instanceof Error) call?.reject(value)
      else call?.resolve(value)
    }
  }
}

/** Returns the start of an encoded command as one line, for error messages. */
function describeCommand(bytes: Buffer): string {
  return String(bytes.subarray(0, 100))
    .replace(/[*$]\d+\r\n/g, '')
    .replace(/\s+/g, ' ')
    .trim()
}
