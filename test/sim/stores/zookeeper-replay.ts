/** Sends the requests of a simulated run to a real ZooKeeper, which must give the same replies and events. */
import { deepStrictEqual, strictEqual } from 'node:assert'
import { FrameSplitter, JuteReader, JuteWriter } from '../../../src/stores/zookeeper/clients/jute.ts'
import { RealSocket } from './real-socket.ts'
import { ANY_VERSION, ERROR, EVENT_XID, nameOf, OP, PASSWORD, readGreeting } from './zookeeper-protocol.ts'
import { FIRST_ZXID } from './zookeeper-tree.ts'
import { FIRST_SESSION_ID, type ServerStep } from './zookeeper.ts'

/** With these, the real server ends no session and removes no container by itself. The replay does that for it. */
export const REPLAY_OPTIONS = {
  settings: { minSessionTimeout: 600_000, maxSessionTimeout: 600_000, forceSync: 'no' },
  properties: { 'znode.container.checkIntervalMs': 2 ** 30 },
}
/** A reply starts with the id of its request, a zxid and an error code. */
const OFFSET = { zxid: 4, error: 12, body: 16 }
/** In a message in hexadecimal, these match zxids and session ids. */
const ZXIDS = withUpperHalfOf(FIRST_ZXID)
const SESSION_IDS = withUpperHalfOf(FIRST_SESSION_ID)
/**
 * Matches a node's two times in the simulation's year. They follow a zxid. Without that condition, the match would
 * start inside the zxid of a run's 955th transaction, whose lower half is also 0x3bb.
 */
const TIMES = new RegExp(`(?<=${ZXIDS.source})(000003bb.{8}){2}`, 'g')

function toHex(value: bigint): string {
  return value.toString(16).padStart(16, '0')
}

function withUpperHalfOf(value: bigint): RegExp {
  return new RegExp(`${toHex(value).slice(0, 8)}.{8}`, 'g')
}

const STAT_BYTES = 68

const isEvent = (message: Buffer): boolean => message.readInt32BE() === EVENT_XID
const namesIn = (reply: Buffer): string[] =>
  reply.length > OFFSET.body ? new JuteReader(reply.subarray(OFFSET.body)).strings() : []

/** Returns a message in hexadecimal, without what ZooKeeper leaves open: the order of names, and an event's zxid. */
function normalize(message: Buffer, op: number): string {
  if (isEvent(message)) return `event ${message.toString('hex', OFFSET.error)}`
  // Holdfast also reads the ACL of `/`, whose stat depends on everything that the real server has done before.
  if (op === OP.getAcl && message.length > OFFSET.body)
    return message.toString('hex', 0, message.length - STAT_BYTES)
  const copy = Buffer.from(message)
  if (op === OP.getChildren || op === OP.getEphemerals)
    new JuteWriter().strings(namesIn(message).sort()).frame().copy(copy, OFFSET.body, 4)
  return copy.toString('hex')
}

/** A connection to the real server. */
class Client {
  /** The id is 0 if the server has refused the session. */
  session = { id: 0n, password: PASSWORD as Buffer }
  /** The events that the simulated server has sent since its last reply on the same connection. */
  readonly simulatedEvents: Buffer[] = []
  readonly socket: RealSocket<Buffer>

  constructor(port: number) {
    const splitter = new FrameSplitter()
    this.socket = new RealSocket(port, (chunk) => splitter.push(chunk).map(({ bytes }) => bytes))
  }

  /** Resumes a session, or by default opens a new one. */
  async greet({ id, password } = this.session): Promise<void> {
    const greeting = new JuteWriter().int(0).long(0n).int(1).long(id).buffer(password).bool(false)
    const [reply] = await this.socket.exchange(greeting.frame(), () => true)
    const reader = new JuteReader((reply as Buffer).subarray(8))
    this.session = { id: reader.long(), password: reader.buffer() }
  }

  /** Resolves to the events that have arrived since the last reply, followed by this request's reply. */
  send(request: Buffer): Promise<Buffer[]> {
    const frame = new JuteWriter().buffer(request).frame().subarray(4)
    return this.socket.exchange(frame, (message) => !isEvent(message))
  }

  async call(op: number, writeBody = (writer: JuteWriter) => writer): Promise<Buffer> {
    const request = writeBody(new JuteWriter().int(1).int(op)).frame().subarray(4)
    return (await this.send(request)).at(-1) as Buffer
  }

  /** Resolves to the error code. */
  async delete(path: string): Promise<number> {
    const reply = await this.call(OP.delete, (writer) => writer.string(path).int(ANY_VERSION))
    return reply.readInt32BE(OFFSET.error)
  }

  async deleteTree(path: string): Promise<void> {
    const reply = await this.call(OP.getChildren, (writer) => writer.string(path).bool(false))
    for (const name of namesIn(reply)) await this.deleteTree(`${path}/${name}`)
    await this.delete(path)
  }
}

class Replay implements AsyncDisposable {
  /** The operation of each reply that was compared, and `event` for each event. */
  readonly compared: string[] = []
  readonly #port: number
  readonly #allClients: Client[] = []
  /** The real counterparts of the simulated connections and sessions. */
  readonly #clients = new Map<object, Client>()
  readonly #sessions = new Map<bigint, Client['session']>()
  #zxidOffset = 0n

  constructor(port: number) {
    this.#port = port
  }

  async run(steps: readonly ServerStep[]): Promise<void> {
    const admin = await this.#connect()
    await admin.deleteTree('/holdfast')
    this.#zxidOffset = (await admin.call(OP.ping)).readBigInt64BE(OFFSET.zxid) - FIRST_ZXID
    // The simulated server answers each request before it reads the next.
    let request: Buffer = Buffer.alloc(0)
    for (const step of steps) {
      if (step.kind === 'removed') strictEqual(await admin.delete(step.path), ERROR.none)
      else if (step.kind === 'expired') await this.#endSession(this.#sessions.get(step.sessionId))
      else if (step.kind === 'received') request = step.message
      else {
        const client = this.#clients.get(step.peer)
        if (client === undefined) this.#clients.set(step.peer, await this.#greet(request, step.message))
        else if (isEvent(step.message)) client.simulatedEvents.push(step.message)
        else await this.#compare(client, request, step.message)
      }
    }
  }

  /** Ends all sessions, so that their nodes do not disturb the next replay. */
  async [Symbol.asyncDispose](): Promise<void> {
    const sessions = new Map(this.#allClients.map(({ session }) => [session.id, session]))
    for (const [id, session] of sessions) if (id !== 0n) await this.#endSession(session)
    await Promise.all(this.#allClients.map(({ socket }) => socket.close()))
  }

  async #connect(session?: Client['session']): Promise<Client> {
    const client = new Client(this.#port)
    this.#allClients.push(client)
    await client.greet(session)
    return client
  }

  /** Closing a session has the same effects as its expiry. */
  async #endSession(session: Client['session'] | undefined): Promise<void> {
    await (await this.#connect(session)).call(OP.close)
  }

  async #greet(greeting: Buffer, simulatedReply: Buffer): Promise<Client> {
    const client = await this.#connect(this.#sessions.get(readGreeting(new JuteReader(greeting)).sessionId))
    const simulatedId = simulatedReply.readBigInt64BE(8)
    strictEqual(client.session.id === 0n, simulatedId === 0n, 'only one of the servers knows the session')
    if (simulatedId !== 0n) this.#sessions.set(simulatedId, client.session)
    return client
  }

  /** Compares the replies, and the events that came before them. The events of one transaction have no fixed order. */
  async #compare(client: Client, request: Buffer, simulatedReply: Buffer): Promise<void> {
    const op = request.readInt32BE(4)
    const normalizeAll = (messages: Buffer[]) => messages.map((message) => normalize(message, op)).sort()
    const events = client.simulatedEvents.splice(0)
    const real = normalizeAll(await client.send(Buffer.from(this.#toReal(request.toString('hex')), 'hex')))
    const simulated = normalizeAll([...events, simulatedReply]).map((text, i) =>
      // The clocks differ, so the times are taken from the real reply.
      this.#toReal(
        text.replace(TIMES, (times, _, at: number) => real[i]?.slice(at, at + times.length) ?? ''),
      ),
    )
    deepStrictEqual(simulated, real)
    this.compared.push(nameOf(op), ...events.map(() => 'event'))
  }

  #toReal(hex: string): string {
    return hex
      .replace(ZXIDS, (zxid) => toHex(BigInt(`0x${zxid}`) + this.#zxidOffset))
      .replace(SESSION_IDS, (id) => toHex(this.#sessions.get(BigInt(`0x${id}`))?.id ?? 0n))
  }
}

/** Rejects at the first difference. Resolves to the name of each reply's operation, and `event` for each event. */
export async function replay(steps: readonly ServerStep[], port: number): Promise<string[]> {
  await using current = new Replay(port)
  await current.run(steps)
  return current.compared
}
