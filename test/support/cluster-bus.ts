/** Relays the messages between the nodes of a Redis Cluster, so that a test can cut one node off from the others. */
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { freePort } from './ports.ts'
import type { RedisServer } from './server.ts'

/** Where the header of a bus message has the id of its sender. */
const SENDER_ID = { start: 40, end: 80 } as const

export class ClusterBus implements Disposable {
  readonly #relays: Server[] = []
  readonly #sockets = new Set<Socket>()
  #isolated: { readonly id: string; readonly busPort: number } | undefined

  /** Starts a relay to a node's bus port, and returns the port that the node must announce. */
  async relayTo(busPort: number): Promise<number> {
    const port = await freePort()
    const relay = createServer((caller) => this.#link(caller, busPort)).listen(port, '127.0.0.1')
    this.#relays.push(relay)
    await once(relay, 'listening')
    return port
  }

  /** Discards all bus messages to and from this node. Its clients and replicas still reach it. */
  async isolate(node: RedisServer): Promise<void> {
    const [, busPort] = (await node.send('CONFIG', 'GET', 'cluster-port')) as readonly string[]
    this.#isolated = { id: String(await node.send('CLUSTER', 'MYID')), busPort: Number(busPort) }
  }

  [Symbol.dispose](): void {
    for (const relay of this.#relays) relay.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #link(caller: Socket, busPort: number): void {
    const callee = connect(busPort, '127.0.0.1')
    let callerId = ''
    caller.once(
      'data',
      (data: Buffer) => (callerId = data.toString('latin1', SENDER_ID.start, SENDER_ID.end)),
    )
    const forward = (from: Socket, to: Socket): void => {
      this.#sockets.add(from)
      from.on('error', () => undefined).on('close', () => to.destroy())
      from.on('data', (data: Buffer) => {
        if (this.#isolated?.id !== callerId && this.#isolated?.busPort !== busPort) to.write(data)
      })
    }
    forward(caller, callee)
    forward(callee, caller)
  }
}
