/** The messages of ZooKeeper's client protocol that Holdfast uses, as a server reads and writes them. */
import { JuteWriter, type JuteReader } from '../../../src/stores/zookeeper/clients/jute.ts'

export const OP = {
  close: -11,
  create: 1,
  delete: 2,
  getData: 4,
  setData: 5,
  getAcl: 6,
  sync: 9,
  ping: 11,
  getChildren: 12,
  check: 13,
  multi: 14,
  createWithStat: 15,
  createContainer: 19,
  setWatches: 101,
  getEphemerals: 103,
} as const
export const EVENT = { deleted: 2, changed: 3, childrenChanged: 4 } as const
export const ERROR = {
  none: 0,
  /** An earlier write of the same transaction has failed. */
  skipped: -2,
  noNode: -101,
  badVersion: -103,
  ephemeralParent: -108,
  exists: -110,
  notEmpty: -111,
} as const
export const CREATE_FLAG = { ephemeral: 1, sequential: 2, container: 4 } as const
export const ANY_VERSION = -1
/** An event has this in the place of a request's id. */
export const EVENT_XID = -1
export const PASSWORD = Buffer.alloc(16)
const STATE_CONNECTED = 3

export interface Znode {
  readonly data: Buffer
  /** The session of an ephemeral node, or else 0. */
  readonly owner: bigint
  readonly isContainer: boolean
  /** The full paths. */
  readonly children: readonly string[]
  /** How many children it has ever had. This is the next sequence number. */
  readonly createdCount: number
  readonly version: number
  /** The transactions that created it, last changed its data, and last changed its children. */
  readonly czxid: bigint
  readonly mzxid: bigint
  readonly pzxid: bigint
  readonly ctime: bigint
  readonly mtime: bigint
}

export type Write = { readonly op: number; readonly path: string } & (
  | { readonly kind: 'create'; readonly data: Buffer; readonly flags: number }
  | { readonly kind: 'set'; readonly data: Buffer; readonly version: number }
  | { readonly kind: 'delete' | 'check'; readonly version: number }
)

/** A function that writes the body of a reply, or the error code of a reply without a body. */
export type Result = ((writer: JuteWriter) => unknown) | number

export function nameOf(op: number): string {
  const name = Object.entries(OP).find(([, code]) => code === op)?.[0]
  if (name === undefined) throw new RangeError(`the simulated ZooKeeper lacks the operation ${op}`)
  return name
}

/** Reads the first message of a connection. The session id is 0 if the client wants a new session. */
export function readGreeting(reader: JuteReader): { timeoutMs: number; sessionId: bigint } {
  const [_protocolVersion, _lastZxid] = [reader.int(), reader.long()]
  return { timeoutMs: reader.int(), sessionId: reader.long() }
}

/** Without a session, the reply tells the client that its session has expired. */
export function greetingReply({ id, timeoutMs } = { id: 0n, timeoutMs: 0 }): JuteWriter {
  return new JuteWriter().int(0).int(timeoutMs).long(id).buffer(PASSWORD).bool(false)
}

export function readWrite(op: number, reader: JuteReader): Write {
  const path = reader.string()
  if (op === OP.delete) return { op, path, kind: 'delete', version: reader.int() }
  if (op === OP.check) return { op, path, kind: 'check', version: reader.int() }
  if (op === OP.setData) return { op, path, kind: 'set', data: reader.buffer(), version: reader.int() }
  if (!nameOf(op).startsWith('create')) throw new RangeError(`${nameOf(op)} is not a write`)
  const data = reader.buffer()
  for (let aclCount = reader.int(); aclCount > 0; aclCount--) {
    const [_permissions, _scheme, _id] = [reader.int(), reader.string(), reader.string()]
  }
  return { op, path, kind: 'create', data, flags: reader.int() }
}

export function readTransaction(reader: JuteReader): Write[] {
  const writes: Write[] = []
  for (;;) {
    const [op, isEnd, _error] = [reader.int(), reader.bool(), reader.int()]
    if (isEnd) return writes
    writes.push(readWrite(op, reader))
  }
}

/** A transaction's reply has no error of its own, but a result for each write. */
export function transactionResult(writes: readonly Write[], results: readonly Result[]): Result {
  return (writer) => {
    for (const [i, { op }] of writes.entries()) {
      const result = results[i] as Result
      const replyOp = op === OP.createContainer ? OP.createWithStat : op
      if (typeof result === 'number') writer.int(-1).bool(false).int(result).int(result)
      else result(writer.int(replyOp).bool(false).int(ERROR.none))
    }
    writer.int(-1).bool(true).int(-1)
  }
}

export function replyMessage(xid: number, zxid: bigint, result: Result): JuteWriter {
  const writer = new JuteWriter().int(xid).long(zxid)
  if (typeof result === 'number') writer.int(result)
  else result(writer.int(ERROR.none))
  return writer
}

export function eventMessage(event: number, path: string): JuteWriter {
  return replyMessage(EVENT_XID, -1n, (writer) => writer.int(event).int(STATE_CONNECTED).string(path))
}

export function writeStat(writer: JuteWriter, node: Znode): void {
  const { children, createdCount } = node
  // Both the creation and the deletion of a child count.
  const childVersion = 2 * createdCount - children.length
  const aclVersion = 0
  writer.long(node.czxid).long(node.mzxid).long(node.ctime).long(node.mtime)
  writer.int(node.version).int(childVersion).int(aclVersion)
  writer.long(node.owner).int(node.data.length).int(children.length).long(node.pzxid)
}
