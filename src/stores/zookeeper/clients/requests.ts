import type { Acl, AclEntry } from './acl.ts'
import { serverError } from './errors.ts'
import type { JuteReader, JuteWriter } from './jute.ts'
import type { Children, CreatedNode, CreateMode, NodeData, Stat, MultiOp, MultiOpResult } from './session.ts'

/** A request, with the functions that encode it and decode its reply. */
export interface Request<T> {
  /** ZooKeeper's opcode. */
  readonly op: number
  /** Names the request in error messages, for example `create /locks/a`. */
  readonly description: string
  /**
   * Whether the request is a write. Writes are committed through the leader, so their reply confirms that the session
   * is alive.
   */
  readonly isWrite: boolean
  /** A fixed request id (xid). Only special requests, such as pings, have one; all others are numbered. */
  readonly xid?: number
  write(writer: JuteWriter): void
  read(reader: JuteReader): T
}

/** The request ids (xids) that the protocol reserves for watch events and special requests. */
export const XID = { event: -1, ping: -2, auth: -4, setWatches: -8 } as const

const OP = {
  error: -1,
  closeSession: -11,
  create: 1,
  delete: 2,
  getData: 4,
  setData: 5,
  getAcl: 6,
  sync: 9,
  ping: 11,
  getChildren2: 12,
  check: 13,
  multi: 14,
  create2: 15,
  createContainer: 19,
  auth: 100,
  setWatches: 101,
  sasl: 102,
  getEphemerals: 103,
} as const

const CREATE_FLAGS: Readonly<Record<CreateMode, number>> = {
  persistent: 0,
  ephemeral: 1,
  'persistent-sequential': 2,
  'ephemeral-sequential': 3,
  container: 4,
}

const ANY_VERSION = -1
/** The placeholder that a client sends in the error field of each operation header in a `multi` request. */
const NO_ERROR = -1
const noop = (): void => undefined

/** The heartbeat that keeps the session alive and detects a silent server. */
export const PING: Request<void> = buildRequestWithoutResult(OP.ping, 'ping', { xid: XID.ping })

/** The request that ends the session and deletes its ephemeral nodes. */
export const CLOSE: Request<void> = buildRequestWithoutResult(OP.closeSession, 'close the session')

/** Builds the request that authenticates with a scheme such as `digest`. */
export function auth(scheme: string, secret: string): Request<void> {
  const write = (writer: JuteWriter): JuteWriter => writer.int(0).string(scheme).string(secret)
  return buildRequestWithoutResult(OP.auth, 'log in', { xid: XID.auth, write })
}

/** Builds one step of a SASL exchange. The reply is the server's next token. */
export function sasl(token: string): Request<string> {
  const write = (writer: JuteWriter): JuteWriter => writer.string(token)
  return { ...buildRequestWithoutResult(OP.sasl, 'log in', { write }), read: (reader) => reader.string() }
}

/**
 * Builds the request that restores watches after a reconnect. A watch fires at once if its node changed after
 * `sinceZxid`.
 */
export function setWatches(
  sinceZxid: bigint,
  watchedPaths: { readonly data: readonly string[]; readonly children: readonly string[] },
): Request<void> {
  const write = (writer: JuteWriter): JuteWriter =>
    writer.long(sinceZxid).strings(watchedPaths.data).strings([]).strings(watchedPaths.children)
  return buildRequestWithoutResult(OP.setWatches, 'set watches', { xid: XID.setWatches, write })
}

/** Builds the request that reads the ACL of a node. The path starts at `/` on the server. */
export function getAcl(serverPath: string): Request<Acl> {
  const write = (writer: JuteWriter): JuteWriter => writer.string(serverPath)
  const read = (reader: JuteReader): Acl => {
    const acl: AclEntry[] = []
    for (let count = reader.int(); count > 0; count--)
      acl.push({ permissions: reader.int(), scheme: reader.string(), id: reader.string() })
    return acl
  }
  return { ...buildRequestWithoutResult(OP.getAcl, `read the ACL of ${serverPath}`, { write }), read }
}

function buildRequestWithoutResult(
  opcode: number,
  description: string,
  overrides: { readonly xid?: number; readonly write?: (writer: JuteWriter) => unknown } = {},
): Request<void> {
  return { op: opcode, description, isWrite: false, write: noop, read: noop, ...overrides }
}

/** Builds the requests on znodes. Paths are relative to a root, and new nodes get the given ACL. */
export class NodeRequests {
  readonly #root: string
  readonly #acl: Acl

  /** `root` is the prefix of all paths. An empty string means that paths start at `/` on the server. */
  constructor(root: string, acl: Acl) {
    this.#root = root
    this.#acl = acl
  }

  /** Prefixes a path with the root. */
  serverPath(path: string): string {
    return path === '/' ? this.#root : this.#root + path
  }

  create(path: string, data: Uint8Array, mode: CreateMode): Request<CreatedNode> {
    const operation: MultiOp = { op: 'create', path, data, mode }
    return this.#buildWriteRequest(operation, (reader) => this.#readCreated(reader))
  }

  setData(path: string, data: Uint8Array, version?: number): Request<{ readonly stat: Stat }> {
    return this.#buildWriteRequest({ op: 'setData', path, data, version }, (reader) => ({
      stat: readStat(reader),
    }))
  }

  delete(path: string, version?: number): Request<object> {
    return this.#buildWriteRequest({ op: 'delete', path, version }, () => ({}))
  }

  children(path: string, watch: boolean): Request<Children> {
    const read = (reader: JuteReader): Children => ({ names: reader.strings(), stat: readStat(reader) })
    return {
      ...this.#buildReadRequestFields(path, watch),
      op: OP.getChildren2,
      description: `list ${this.serverPath(path)}`,
      read,
    }
  }

  getData(path: string, watch: boolean): Request<NodeData> {
    const read = (reader: JuteReader): NodeData => ({ data: reader.buffer(), stat: readStat(reader) })
    return {
      ...this.#buildReadRequestFields(path, watch),
      op: OP.getData,
      description: `read ${this.serverPath(path)}`,
      read,
    }
  }

  sync(path: string): Request<void> {
    return buildRequestWithoutResult(OP.sync, `sync ${this.serverPath(path)}`, {
      write: (writer) => writer.string(this.serverPath(path)),
    })
  }

  /** Lists the session's ephemeral nodes below the root. Servers before 3.6 refuse, and close the connection. */
  ephemerals(): Request<readonly string[]> {
    const baseRequest = buildRequestWithoutResult(OP.getEphemerals, 'list ephemeral nodes', {
      write: (writer) => writer.string(`${this.#root}/`),
    })
    return { ...baseRequest, read: (reader) => reader.strings().map((path) => path.slice(this.#root.length)) }
  }

  multi(operations: readonly MultiOp[]): Request<{ readonly results: readonly MultiOpResult[] }> {
    const write = (writer: JuteWriter): void => {
      for (const operation of operations) {
        // Send `create` instead of `create2`. The only difference is that a `create2` reply includes the
        // node's `stat`, and servers before 3.9 leave that out inside a `multi`.
        const opcode = opcodeOf(operation)
        writer
          .int(opcode === OP.create2 ? OP.create : opcode)
          .bool(false)
          .int(NO_ERROR)
        this.#encodeOp(writer, operation)
      }
      writer.int(OP.error).bool(true).int(NO_ERROR)
    }
    const read = (reader: JuteReader): { results: MultiOpResult[] } => ({
      results: this.#readResults(reader, operations),
    })
    return {
      op: OP.multi,
      description: `commit a transaction of ${operations.length} operations`,
      isWrite: true,
      write,
      read,
    }
  }

  #buildWriteRequest<T>(operation: MultiOp, read: (reader: JuteReader) => T): Request<T> {
    return {
      op: opcodeOf(operation),
      description: this.#describe(operation),
      isWrite: true,
      write: (writer) => this.#encodeOp(writer, operation),
      read,
    }
  }

  #buildReadRequestFields(path: string, watch: boolean): Pick<Request<unknown>, 'isWrite' | 'write'> {
    return { isWrite: false, write: (writer) => writer.string(this.serverPath(path)).bool(watch) }
  }

  #encodeOp(writer: JuteWriter, operation: MultiOp): void {
    writer.string(this.serverPath(operation.path))
    if (operation.op === 'create') {
      writer.buffer(operation.data).int(this.#acl.length)
      for (const { permissions, scheme, id } of this.#acl) writer.int(permissions).string(scheme).string(id)
      writer.int(CREATE_FLAGS[operation.mode])
      return
    }
    if (operation.op === 'setData') writer.buffer(operation.data)
    writer.int(operation.version ?? ANY_VERSION)
  }

  #readCreated(reader: JuteReader): CreatedNode {
    return { path: this.#readPath(reader), stat: readStat(reader) }
  }

  #readPath(reader: JuteReader): string {
    return reader.string().slice(this.#root.length)
  }

  /**
   * Decodes the results of a `multi`, and throws if one of its operations failed. In a failed `multi`, the
   * failing operation is the first one with a non-zero error code.
   */
  #readResults(reader: JuteReader, operations: readonly MultiOp[]): MultiOpResult[] {
    return operations.map((operation, i) => {
      const [opcode] = [reader.int(), reader.bool(), reader.int()]
      const error = opcode === OP.error ? reader.int() : 0
      if (error !== 0) throw serverError(error, this.#describe(operation), i)
      return this.#readResult(opcode, reader)
    })
  }

  #readResult(opcode: number, reader: JuteReader): MultiOpResult {
    if (opcode === OP.create) return { path: this.#readPath(reader) }
    // We never send `create2` in a `multi`, but the server uses that opcode in its reply to
    // `createContainer`. The path is followed by a `stat`, which must be read to reach the next result.
    if (opcode === OP.create2) return { path: this.#readCreated(reader).path }
    return opcode === OP.setData ? { stat: readStat(reader) } : {}
  }

  #describe(operation: MultiOp): string {
    return `${operation.op === 'setData' ? 'write' : operation.op} ${this.serverPath(operation.path)}`
  }
}

function opcodeOf(operation: MultiOp): number {
  if (operation.op !== 'create') return OP[operation.op]
  return operation.mode === 'container' ? OP.createContainer : OP.create2
}

function readStat(reader: JuteReader): Stat {
  const [czxid, mzxid, ctime] = [reader.number(), reader.number(), reader.number()]
  reader.number() // mtime
  const version = reader.int()
  reader.int() // cversion
  reader.int() // aversion
  const ephemeralOwner = reader.long()
  reader.int() // dataLength
  const numChildren = reader.int()
  reader.number() // pzxid
  return { czxid, mzxid, ctime, version, ephemeralOwner, numChildren }
}
