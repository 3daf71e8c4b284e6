/** A TCP relay that adds latency. Timers are too coarse for one millisecond, so it sleeps in short blocking steps. */
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'

const STEP_MS = 0.05
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4))

export interface Relay extends Disposable {
  /** The server's URL with the relay's port. */
  readonly url: string
}

/** Starts a relay that delays each reply of the local server at `url` by `delayMs`. */
export async function startRelay(url: string, delayMs: number): Promise<Relay> {
  const sockets = new Set<Socket>()
  const replies: { readonly dueAtMs: number; readonly deliver: () => void }[] = []
  const deliverDueReplies = (): void => {
    Atomics.wait(NEVER_NOTIFIED, 0, 0, STEP_MS)
    while ((replies[0]?.dueAtMs ?? Infinity) <= performance.now()) replies.shift()?.deliver()
    if (replies.length > 0) setImmediate(deliverDueReplies)
  }
  const delay = (deliver: () => void): void => {
    if (replies.push({ dueAtMs: performance.now() + delayMs, deliver }) === 1) setImmediate(deliverDueReplies)
  }
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: '127.0.0.1', port: Number(new URL(url).port), noDelay: true })
    client.pipe(server)
    server.on('data', (data) => delay(() => client.write(data)))
    server.on('end', () => delay(() => client.end()))
    for (const socket of [client, server]) {
      sockets.add(socket)
      socket.on('error', () => [client, server].forEach((each) => each.destroy()))
    }
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const address = new URL(url)
  address.port = String((relay.address() as AddressInfo).port)
  return {
    url: address.href,
    [Symbol.dispose]: () => {
      relay.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
