/**
 * One ZooKeeper server on virtual time: its connections, sessions and watches. It has no followers, logins or ACLs.
 *
 * A real server cannot be used, because it ends sessions by its own clock. `zookeeper-replay.ts` compares the two.
 */
import type { Random } from '../../../safety/random.ts'
import { FrameSplitter, JuteReader, type JuteWriter } from '../../../src/stores/zookeeper/clients/jute.ts'
import type { Connection, Listener, Receiver } from '../core/network.ts'
import type { SimProcess } from '../core/process.ts'
import type { Simulation } from '../core/simulation.ts'
import {
  ERROR,
  EVENT,
  eventMessage,
  greetingReply,
  nameOf,
  OP,
  readGreeting,
  readTransaction,
  readWrite,
  replyMessage,
  transactionResult,
  writeStat,
  type Result,
  type Write,
} from './zookeeper-protocol.ts'
import { Tree } from './zookeeper-tree.ts'

/** It exists only on the simulated network. */
export const ZOOKEEPER_PORT = 2181
/** The replay recognizes a session id by this upper half. */
export const FIRST_SESSION_ID = 0x5e551001n << 32n
/** A real server looks for unused containers once a minute. More often, their removal meets more calls. */
const CONTAINER_CHECKS_MS = [200, 2_000, 60_000]
const ALL_PERMISSIONS = 31

interface Session {
  readonly id: bigint
  readonly client: SimProcess
  readonly timeoutMs: number
  /** When it ends, unless its client sends something. */
  expiresMs: number
}

/** The server's end of a connection. Watches belong to it, so a client must set them again when it reconnects. */
interface Peer {
  readonly connection: Connection
  /** The event that each watch waits for, and its path. */
  readonly watches: Set<`${number} ${string}`>
  session?: Session
}

/** What the server has received, sent or decided. A message has no length prefix. */
export type ServerStep =
  | { readonly kind: 'received' | 'sent'; readonly peer: object; readonly message: Buffer }
  | { readonly kind: 'expired'; readonly sessionId: bigint }
  | { readonly kind: 'removed'; readonly path: string }

export class SimulatedZooKeeper implements Listener {
  /** Pause it to stop the server, as SIGSTOP would. */
  readonly process: SimProcess
  readonly tree: Tree
  readonly sessions = new Map<bigint, Session>()
  readonly steps: ServerStep[] = []
  /** Observes each request, except for pings, when the server executes it. */
  onCommand: ((client: SimProcess, command: readonly string[]) => void) | undefined
  readonly #peers = new Set<Peer>()
  readonly #random: Random
  #lastSessionId = FIRST_SESSION_ID

  constructor(simulation: Simulation) {
    this.process = simulation.spawn('zookeeper')
    this.#random = simulation.random('zookeeper')
    this.tree = new Tree(() => simulation.wallMs, this.#notify.bind(this))
    simulation.network.listeners.set(ZOOKEEPER_PORT, this)
    this.#removeContainers(this.#random.pick(CONTAINER_CHECKS_MS))
  }

  accept(connection: Connection): Receiver {
    const peer: Peer = { connection, watches: new Set() }
    const splitter = new FrameSplitter()
    this.#peers.add(peer)
    return {
      onClose: () => this.#drop(peer),
      onData: (chunk) => {
        for (const { bytes: message } of splitter.push(chunk)) {
          if (!this.#peers.has(peer)) return
          this.steps.push({ kind: 'received', peer, message })
          if (peer.session === undefined) this.#greet(peer, new JuteReader(message))
          else this.#answer(peer, peer.session, new JuteReader(message))
        }
      },
    }
  }

  #greet(peer: Peer, reader: JuteReader): void {
    const { sessionId, timeoutMs } = readGreeting(reader)
    const { client } = peer.connection
    const isNew = sessionId === 0n
    const session = isNew ? this.#openSession(client, timeoutMs) : this.sessions.get(sessionId)
    this.onCommand?.(client, [isNew ? 'open' : session === undefined ? 'refuse' : 'resume', 'session'])
    this.#send(peer, greetingReply(session))
    if (session === undefined) {
      this.#drop(peer)
      return
    }
    // What is still on its way over the session's old connection is never executed.
    this.#disconnect(session)
    peer.session = session
    session.expiresMs = this.process.nowMs + session.timeoutMs
  }

  #answer(peer: Peer, session: Session, reader: JuteReader): void {
    const [xid, op] = [reader.int(), reader.int()]
    session.expiresMs = this.process.nowMs + session.timeoutMs
    const result = this.#execute({ peer, session }, op, reader)
    this.#send(peer, replyMessage(xid, this.tree.zxid, result))
    if (op === OP.close) this.#drop(peer)
  }

  #execute({ peer, session }: { peer: Peer; session: Session }, op: number, reader: JuteReader): Result {
    switch (op) {
      case OP.ping:
        return ERROR.none
      case OP.close:
        this.#endSession(session, 'close')
        return ERROR.none
      case OP.setWatches:
        this.#restoreWatches(peer, reader)
        return ERROR.none
      case OP.sync:
        return (writer) => writer.string(reader.string())
      case OP.getAcl: {
        const node = this.tree.nodes.get(reader.string().replace(/^\/$/, ''))
        if (node === undefined) return ERROR.noNode
        return (writer) =>
          writeStat(writer.int(1).int(ALL_PERMISSIONS).string('world').string('anyone'), node)
      }
      case OP.getEphemerals:
        return (writer) => writer.strings(this.tree.ephemeralsOf(session.id))
      case OP.getData:
      case OP.getChildren:
        return this.#read(peer, op, reader)
      case OP.multi: {
        const writes = readTransaction(reader)
        return transactionResult(writes, this.#commit(session, writes))
      }
      default:
        return this.#commit(session, [readWrite(op, reader)])[0] as Result
    }
  }

  #commit({ id, client }: Session, writes: readonly Write[]): Result[] {
    const command = writes.map(({ op, path }) => `${nameOf(op)} ${path}`)
    this.onCommand?.(client, command)
    return this.tree.commit(writes, id)
  }

  #read({ watches, connection }: Peer, op: number, reader: JuteReader): Result {
    const [path, isWatched] = [reader.string(), reader.bool()]
    const node = this.tree.nodes.get(path)
    this.onCommand?.(connection.client, [nameOf(op), path, ...(isWatched ? ['(watch)'] : [])])
    if (node === undefined) return ERROR.noNode
    if (isWatched) watches.add(`${op === OP.getData ? EVENT.changed : EVENT.childrenChanged} ${path}`)
    if (op === OP.getData) return (writer) => writeStat(writer.buffer(node.data), node)
    // ZooKeeper promises no order.
    const names = this.#random.shuffled(node.children).map((child) => child.slice(path.length + 1))
    return (writer) => writeStat(writer.strings(names), node)
  }

  /** Sets the watches of a client that has reconnected, or sends the events that it has missed. */
  #restoreWatches(peer: Peer, reader: JuteReader): void {
    const seenZxid = reader.long()
    // Holdfast watches no missing nodes.
    const [dataPaths, _missingPaths, childPaths] = [reader.strings(), reader.strings(), reader.strings()]
    const restore = (path: string, event: number, lastChange: 'mzxid' | 'pzxid') => {
      const node = this.tree.nodes.get(path)
      if (node === undefined) this.#send(peer, eventMessage(EVENT.deleted, path))
      else if (node[lastChange] > seenZxid) this.#send(peer, eventMessage(event, path))
      else peer.watches.add(`${event} ${path}`)
    }
    for (const path of dataPaths) restore(path, EVENT.changed, 'mzxid')
    for (const path of childPaths) restore(path, EVENT.childrenChanged, 'pzxid')
  }

  /** A watch fires once. A deletion fires both kinds of watch on the node, but sends only one event. */
  #notify(event: number, path: string): void {
    const kinds = event === EVENT.deleted ? [EVENT.changed, EVENT.childrenChanged] : [event]
    for (const peer of this.#peers) {
      const fired = kinds.filter((kind) => peer.watches.delete(`${kind} ${path}`))
      if (fired.length > 0) this.#send(peer, eventMessage(event, path))
    }
  }

  #send(peer: Peer, writer: JuteWriter): void {
    const frame = writer.frame()
    this.steps.push({ kind: 'sent', peer, message: frame.subarray(4) })
    peer.connection.reply(frame)
  }

  #openSession(client: SimProcess, timeoutMs: number): Session {
    const session = {
      id: ++this.#lastSessionId,
      client,
      timeoutMs,
      expiresMs: this.process.nowMs + timeoutMs,
    }
    // Opening a session is a transaction, and so uses up a zxid.
    this.tree.commit([])
    this.sessions.set(session.id, session)
    this.#expireWhenSilent(session)
    return session
  }

  /** A real server may take up to a tick longer. The earliest time is the hardest for a holder. */
  #expireWhenSilent(session: Session): void {
    const { expiresMs, id } = session
    this.process.at(expiresMs, () => {
      if (!this.sessions.has(id)) return
      if (session.expiresMs > expiresMs) {
        this.#expireWhenSilent(session)
        return
      }
      this.steps.push({ kind: 'expired', sessionId: id })
      this.#disconnect(session)
      this.#endSession(session, 'expire')
    })
  }

  #endSession({ id, client }: Session, how: 'close' | 'expire'): void {
    this.onCommand?.(client, [how, 'session'])
    this.sessions.delete(id)
    this.tree.remove(this.tree.ephemeralsOf(id))
  }

  #removeContainers(everyMs: number): void {
    for (const path of this.tree.unusedContainers()) {
      this.steps.push({ kind: 'removed', path })
      this.onCommand?.(this.process, ['remove', path])
      this.tree.remove([path])
    }
    this.process.after(everyMs, () => this.#removeContainers(everyMs))
  }

  #disconnect(session: Session): void {
    for (const peer of this.#peers) if (peer.session === session) this.#drop(peer)
  }

  #drop(peer: Peer): void {
    this.#peers.delete(peer)
    peer.connection.replies.close()
  }
}
