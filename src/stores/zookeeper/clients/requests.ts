import { errorOfCode } from './errors.js'
import type { JuteReader, JuteWriter } from './jute.js'
import type { Children, Created, CreateMode, NodeData, Stat, Step, StepResult } from './session.js'

/** What is asked of a server, and how its answer is read. */
export interface Request<T> {
  /** The number of its kind. */
  readonly op: number
  /** For messages: `create /locks/a`. */
  readonly what: string
  /** A write is committed through the leader, so its answer proves that the session lives. */
  readonly isWrite: boolean
  /** Where one number stands for all requests of a kind. */
  readonly xid?: number
  write(to: JuteWriter): void
  read(from: JuteReader): T
}

/** Numbers that stand for messages which are no answers, or for requests of which only one is on its way. */
export const XID = { event: -1, ping: -2, auth: -4, setWatches: -8 } as const

const OP = {
  error: -1,
  closeSession: -11,
  create: 1,
  delete: 2,
  getData: 4,
  setData: 5,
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

const FLAGS: Readonly<Record<CreateMode, number>> = {
  persistent: 0,
  ephemeral: 1,
  'persistent-sequential': 2,
  'ephemeral-sequential': 3,
  container: 4,
}

const ALL_RIGHTS = 31
const ANY_VERSION = -1
/** Stands where an answer has the number of an error. */
const NO_ERROR = -1
const nothing = (): void => undefined

/** Keeps the connection, and tells whether the server is there. */
export const PING: Request<void> = plain(OP.ping, 'ping', { xid: XID.ping })

/** Ends the session. */
export const CLOSE: Request<void> = plain(OP.closeSession, 'close the session')

/** Logs in with what the scheme asks for. */
export function auth(scheme: string, secret: string): Request<void> {
  const write = (to: JuteWriter): JuteWriter => to.int(0).string(scheme).string(secret)
  return plain(OP.auth, 'log in', { xid: XID.auth, write })
}

/** One step of a login by SASL; the answer is the server's next word. */
export function sasl(token: string): Request<string> {
  const write = (to: JuteWriter): JuteWriter => to.string(token)
  return { ...plain(OP.sasl, 'log in', { write }), read: (from) => from.string() }
}

/** Sets watches anew. Those that would have told something since that transaction do so at once. */
export function setWatches(
  since: bigint,
  watched: { readonly data: readonly string[]; readonly children: readonly string[] },
): Request<void> {
  const write = (to: JuteWriter): JuteWriter =>
    to.long(since).strings(watched.data).strings([]).strings(watched.children)
  return plain(OP.setWatches, 'set watches', { xid: XID.setWatches, write })
}

function plain(
  op: number,
  what: string,
  more: { readonly xid?: number; readonly write?: (to: JuteWriter) => unknown } = {},
): Request<void> {
  return { op, what, isWrite: false, write: nothing, read: nothing, ...more }
}

/** The requests for nodes, whose paths begin at a root. */
export class NodeRequests {
  readonly #root: string
  readonly #acl: 'open' | 'creator'

  /** `root`: '' is that of the server. */
  constructor(root: string, acl: 'open' | 'creator') {
    this.#root = root
    this.#acl = acl
  }

  /** The path on the server. */
  at(path: string): string {
    return path === '/' ? this.#root : this.#root + path
  }

  create(path: string, data: Uint8Array, mode: CreateMode): Request<Created> {
    const step: Step = { op: 'create', path, data, mode }
    return this.#write(step, (from) => this.#created(from))
  }

  setData(path: string, data: Uint8Array, version?: number): Request<{ readonly stat: Stat }> {
    return this.#write({ op: 'setData', path, data, version }, (from) => ({ stat: statOf(from) }))
  }

  delete(path: string, version?: number): Request<object> {
    return this.#write({ op: 'delete', path, version }, () => ({}))
  }

  children(path: string, watch: boolean): Request<Children> {
    const read = (from: JuteReader): Children => ({ names: from.strings(), stat: statOf(from) })
    return { ...this.#look(path, watch), op: OP.getChildren2, what: `list ${this.at(path)}`, read }
  }

  getData(path: string, watch: boolean): Request<NodeData> {
    const read = (from: JuteReader): NodeData => ({ data: from.buffer(), stat: statOf(from) })
    return { ...this.#look(path, watch), op: OP.getData, what: `read ${this.at(path)}`, read }
  }

  sync(path: string): Request<void> {
    return plain(OP.sync, `sync ${this.at(path)}`, { write: (to) => to.string(this.at(path)) })
  }

  /** Lists the session's ephemeral nodes below the root. Servers before 3.6 refuse, and close the connection. */
  ephemerals(): Request<readonly string[]> {
    const listing = plain(OP.getEphemerals, 'list ephemeral nodes', {
      write: (to) => to.string(`${this.#root}/`),
    })
    return { ...listing, read: (from) => from.strings().map((path) => path.slice(this.#root.length)) }
  }

  multi(steps: readonly Step[]): Request<{ readonly results: readonly StepResult[] }> {
    const write = (to: JuteWriter): void => {
      for (const step of steps) {
        // Servers before 3.9 answer to a `create2` in here as to a `create`.
        const op = opOf(step)
        to.int(op === OP.create2 ? OP.create : op)
          .bool(false)
          .int(NO_ERROR)
        this.#step(to, step)
      }
      to.int(OP.error).bool(true).int(NO_ERROR)
    }
    const read = (from: JuteReader): { results: StepResult[] } => ({ results: this.#results(from, steps) })
    return {
      op: OP.multi,
      what: `commit a transaction of ${steps.length} operations`,
      isWrite: true,
      write,
      read,
    }
  }

  #write<T>(step: Step, read: (from: JuteReader) => T): Request<T> {
    return { op: opOf(step), what: this.#say(step), isWrite: true, write: (to) => this.#step(to, step), read }
  }

  #look(path: string, watch: boolean): Pick<Request<unknown>, 'isWrite' | 'write'> {
    return { isWrite: false, write: (to) => to.string(this.at(path)).bool(watch) }
  }

  #step(to: JuteWriter, step: Step): void {
    to.string(this.at(step.path))
    if (step.op === 'create') {
      to.buffer(step.data).int(1).int(ALL_RIGHTS)
      if (this.#acl === 'open') to.string('world').string('anyone')
      else to.string('auth').string('')
      to.int(FLAGS[step.mode])
      return
    }
    if (step.op === 'setData') to.buffer(step.data)
    to.int(step.version ?? ANY_VERSION)
  }

  #created(from: JuteReader): Created {
    return { path: this.#pathIn(from), stat: statOf(from) }
  }

  #pathIn(from: JuteReader): string {
    return from.string().slice(this.#root.length)
  }

  /** Where one step fails, all answer with errors: 0 before it, and "inconsistency" behind it. */
  #results(from: JuteReader, steps: readonly Step[]): StepResult[] {
    return steps.map((step, i) => {
      const [op] = [from.int(), from.bool(), from.int()]
      const error = op === OP.error ? from.int() : 0
      if (error !== 0) throw errorOfCode(error, this.#say(step), i)
      return this.#result(op, from)
    })
  }

  #result(op: number, from: JuteReader): StepResult {
    if (op === OP.create) return { path: this.#pathIn(from) }
    // This is the result of creating a container.
    if (op === OP.create2) return { path: this.#created(from).path }
    return op === OP.setData ? { stat: statOf(from) } : {}
  }

  #say(step: Step): string {
    return `${step.op === 'setData' ? 'write' : step.op} ${this.at(step.path)}`
  }
}

function opOf(step: Step): number {
  if (step.op !== 'create') return OP[step.op]
  return step.mode === 'container' ? OP.createContainer : OP.create2
}

function statOf(from: JuteReader): Stat {
  const [czxid, mzxid, ctime] = [from.number(), from.number(), from.number()]
  from.number() // when it was changed
  const version = from.int()
  from.int() // how often its children were
  from.int() // and its rights
  const ephemeralOwner = from.long()
  from.int() // the length of its data
  const numChildren = from.int()
  from.number() // the transaction that changed its children last
  return { czxid, mzxid, ctime, version, ephemeralOwner, numChildren }
}
