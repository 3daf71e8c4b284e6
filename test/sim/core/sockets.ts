/** Connects Node's own `Socket` and `Server` objects to the simulated network instead of the kernel. */
import { AsyncResource } from 'node:async_hooks'
import dns from 'node:dns'
import { Socket, type LookupFunction, type Server } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { Connection, Receiver } from './network.ts'
import type { SimProcess } from './process.ts'

const HOST = '127.0.0.1'

/** Reads `(port, host?, callback?)` and `(options, callback?)`, also in the array that `net.connect` passes. */
function parseArguments(args: unknown[]) {
  const [first, ...rest] = args.flat()
  const options = (typeof first === 'object' ? first : { port: first, host: rest[0] }) as {
    port?: unknown
    host?: unknown
    lookup?: LookupFunction
  }
  return {
    port: Number(options.port),
    host: String(options.host),
    lookup: options.lookup ?? dns.lookup,
    callback: rest.find((arg) => typeof arg === 'function') as (() => void) | undefined,
  }
}

function define(target: object, properties: object): void {
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(properties))
}

function socketError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}

/** Routes a socket's writes to `peer`, and returns the receiver that feeds the socket. */
function attach(socket: Socket, port: number, peer: { send(bytes: Buffer): void; close(): void }): Receiver {
  const context = new AsyncResource('SimSocket')
  let idleTimer: NodeJS.Timeout | undefined
  const send = (chunk: string | Buffer, encoding: BufferEncoding, done: () => void) => {
    idleTimer?.refresh()
    const write = () =>
      peer.send(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Buffer.from(chunk))
    if (socket.connecting) socket.once('connect', write)
    else write()
    done()
  }
  define(socket, {
    remoteAddress: HOST,
    remotePort: port,
    get pending() {
      return socket.connecting
    },
    _read: () => undefined,
    _write: send,
    _writev: undefined,
    _final: (done: () => void) => {
      if (socket.connecting) socket.once('connect', () => peer.close())
      else peer.close()
      done()
    },
    _destroy: (error: Error | null, done: (error: Error | null) => void) => {
      define(socket, { connecting: false })
      socket.setTimeout(0)
      peer.close()
      done(error)
      setImmediate(() => socket.emit('close', error !== null))
    },
    setTimeout: (ms: number, onTimeout?: () => void) => {
      clearTimeout(idleTimer)
      idleTimer = ms > 0 ? setTimeout(() => socket.emit('timeout'), ms) : undefined
      return ms > 0 && onTimeout !== undefined ? socket.once('timeout', onTimeout) : socket
    },
    resetAndDestroy: () => socket.destroy(),
    ref: () => socket,
    unref: () => socket,
  })
  return {
    onData: context.bind((bytes: Buffer) => {
      idleTimer?.refresh()
      if (!socket.destroyed) socket.push(bytes)
    }),
    onClose: context.bind((how: Parameters<Receiver['onClose']>[0]) => {
      if (how === 'refused')
        socket.destroy(socketError('ECONNREFUSED', `connect ECONNREFUSED ${HOST}:${port}`))
      else if (how === 'reset') socket.destroy(socketError('ECONNRESET', 'read ECONNRESET'))
      else if (!socket.destroyed) {
        socket.push(null)
        socket.read(0)
      }
    }),
  }
}

/** Replaces `Socket.prototype.connect`. Only names that end in `.test` are looked up, by a test's own `dns.lookup`. */
export function connectSocket(this: Socket, process: SimProcess, ...args: unknown[]): Socket {
  if (this instanceof TLSSocket) throw new Error('TLS cannot be simulated')
  const { port, host, lookup, callback } = parseArguments(args)
  if (callback !== undefined) this.once('connect', callback)
  define(this, { connecting: true })
  let connection: Connection | undefined
  const receiver = {
    ...attach(this, port, {
      send: (bytes) => connection?.requests.send(bytes),
      close: () => connection?.requests.close(),
    }),
    onOpen: AsyncResource.bind(() => {
      if (this.destroyed) return
      define(this, { connecting: false })
      this.emit('connect')
      this.emit('ready')
    }),
  }
  const dial = () => {
    connection = process.simulation.network.connect(process, port, receiver)
    queueMicrotask(() => this.emit('connectionAttempt', HOST, port, 4))
  }
  const onResolved = AsyncResource.bind((error: Error | null) => {
    if (error !== null) this.destroy(error)
    else if (!this.destroyed) dial()
  })
  if (host.endsWith('.test')) lookup(host, { all: true }, onResolved)
  else dial()
  return this
}

/** Replaces `Server.prototype.listen`, for the proxies of tests. Port 0 picks a free one. */
export function listenOnPort(this: Server, process: SimProcess, ...args: unknown[]): Server {
  const { listeners } = process.simulation.network
  const { port: wantedPort, callback } = parseArguments(args)
  let port = wantedPort || 1
  while (!wantedPort && listeners.has(port)) port++
  if (listeners.has(port)) throw socketError('EADDRINUSE', `listen EADDRINUSE ${HOST}:${port}`)
  const context = new AsyncResource('SimServer')
  listeners.set(port, {
    process,
    accept: (connection) =>
      context.runInAsyncScope(() => {
        const socket = new Socket()
        setImmediate(() => this.emit('connection', socket))
        return attach(socket, port, {
          send: (bytes) => connection.reply(bytes),
          close: () => connection.replies.close(),
        })
      }),
  })
  define(this, {
    address: () => ({ address: HOST, family: 'IPv4', port }),
    close: (onClosed?: () => void) => {
      listeners.delete(port)
      if (onClosed !== undefined) this.once('close', onClosed)
      setImmediate(() => this.emit('close'))
      return this
    },
  })
  if (callback !== undefined) this.once('listening', callback)
  setImmediate(() => this.emit('listening'))
  return this
}
