/** One history on two sides: the Lua scripts in a real server, and the model. */
import type { Redis } from 'ioredis'
import { ManualClock, systemClock } from '../../src/util/clock.js'
import { newDelivery, type WakeHint, type Topic } from '../../src/engine/engine.js'
import { MemoryEngine } from '../../src/stores/memory/engine.js'
import { MemoryStore } from '../../src/stores/memory/store.js'
import type { KeyState, Reservation } from '../../src/engine/model/state.js'
import type { Operation, Replies } from '../../src/engine/operations.js'
import { RedisEngine } from '../../src/stores/redis/engine.js'
import { findCompareAndDelete } from '../support/native-commands.js'
import type { Change } from './script-mutation.js'
import { GRAIN_MS, IN_TRANSACTION, isToken, NAMES, type Act, type Foreign } from './history.js'
import { asReply, compare, nextTurn, PASS, ScriptServer, type Looked, type Outcome } from './script-server.js'

/** A key as both sides write it down; a TTL of -1: none. */
export interface Entry {
  readonly type: string
  readonly value: unknown
  readonly ttlMs: number
}

/** All keys by name. */
export type Keys = Record<string, Entry>

/** How the model's state of one family is written down as keys and messages. */
export interface View {
  /** The names that the histories are about. */
  readonly names: readonly string[]
  /** What the model tells on a topic, and the channel and payload that this is on the wire. */
  readonly topics: (
    name: string,
  ) => readonly (readonly [Topic, (hint: WakeHint, payload?: string) => string | readonly string[]])[]
  /** The keys of a state. */
  readonly entries: (name: string, state: KeyState, nowMs: number) => (readonly [string, Entry])[]
  /** A reply, where more of it than `ttlMs` is time. */
  readonly reply?: (reply: unknown) => unknown
}

/** How far a TTL may be behind, besides the time that the test itself took. */
const SLACK_MS = 1_000

const FOREIGN: Record<Foreign, (redis: Redis, name: string) => Promise<unknown>> = {
  list: (redis, name) => redis.rpush(name, 'theirs'),
  hash: (redis, name) => redis.hset(name, 'colour', 'red'),
  string: (redis, name) => redis.set(name, 'somebody'),
  transaction: (redis, name) => redis.hset(name, 'mode', 'write', IN_TRANSACTION, '1'),
}

/** How a history is run. */
export interface Terms {
  /** What is broken on purpose. */
  readonly change?: Change | undefined
  readonly view?: View
  /** Operations that follow on each other are all asked for in one turn of the event loop. */
  readonly together?: boolean
}

/** What one side came to by a step. */
interface Seen {
  readonly replies: readonly unknown[]
  readonly keys: Keys
  readonly messages: readonly string[]
}

/** A step that the server is still busy with, and what it should come to. */
interface Step {
  readonly acts: readonly Act[]
  readonly outcome: Promise<Outcome<Looked>>
  readonly expected: Seen
}

/** The scripts (or what a test made of them) on a server, and the model beside it. */
export class Sides implements AsyncDisposable {
  readonly #server: ScriptServer
  /** The server has commands of its own for what some scripts do. */
  readonly #native: boolean

  private constructor(server: ScriptServer, native: boolean) {
    this.#server = server
    this.#native = native
  }

  static async open(): Promise<Sides> {
    const server = await ScriptServer.open()
    const native = (await findCompareAndDelete((...words) => server.redis.call(...words))) !== undefined
    return new Sides(server, native)
  }

  /** Sends a history to both sides; what it gives throws at the first step after which they disagree. */
  async send(history: readonly Act[], terms: Terms = {}): Promise<() => Promise<void>> {
    const port = await this.#server.begin(terms.change)
    // Steps are pipelined, so a renewal of several names must not wait for the probe of the topology.
    const engine = new RedisEngine(port, { clock: systemClock, subscriber: undefined, batching: 'on' })
    const startMs = performance.now()
    const steps = await this.#sendAll(history, engine, terms)
    return () => this.#judge(steps, startMs)
  }

  async #judge(steps: readonly Step[], startMs: number): Promise<void> {
    for (const [i, { acts, outcome, expected }] of steps.entries()) {
      const { replies, looked, messages } = await outcome
      const slackMs = SLACK_MS + performance.now() - startMs
      const told = expected.messages
      // By commands, the message goes out with the attempt to end a hold, and so also with one that ends none.
      const mayHint = this.#native && acts.some(({ op }) => op === 'mutex.release' || op === 'mutex.force')
      const heard = mayHint && messages.length === told.length + 1 ? messages.slice(1) : messages
      const found: Seen = {
        replies: replies.map((reply) => comparable(reply, slackMs)),
        keys: keysOf(looked, slackMs),
        messages: heard,
      }
      compare(found, expected, { number: i + 1, acts })
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server[Symbol.asyncDispose]()
  }

  /** Sends all steps, each with a look behind it, and has the model do the same meanwhile. */
  async #sendAll(
    history: readonly Act[],
    engine: RedisEngine,
    { view = LOCKS, together = false }: Terms,
  ): Promise<readonly Step[]> {
    const model = new Model(view)
    const steps: Step[] = []
    for (const acts of together ? turnsOf(history) : history.map((act) => [act])) {
      const replies = Promise.all(acts.map((act) => this.#act(engine, act).catch(asReply)))
      // What cannot be done by a shared command, or by one of the server's own, is sent once more.
      if (together || this.#native) await replies
      const outcome = this.#server.after(replies)
      const wanted: unknown[] = []
      for (const act of acts) wanted.push(comparable(await model.act(act), 0))
      await nextTurn()
      const expected = { replies: wanted, keys: model.keys(), messages: model.takeMessages() }
      steps.push({ acts, outcome, expected })
    }
    return steps
  }

  #act(engine: RedisEngine, act: Act): Promise<unknown> {
    const { redis } = this.#server
    switch (act.op) {
      case 'time':
        return redis.eval(PASS, 0, act.ms)
      case 'other.write':
        return Promise.all([
          redis.del(act.name),
          FOREIGN[act.value](redis, act.name),
          ...(act.ttlMs > 0 ? [redis.pexpire(act.name, act.ttlMs)] : []),
        ]).then(() => null)
      case 'other.delete':
        return redis.del(act.name).then(() => null)
      case 'other.persist':
        return redis.persist(act.name).then(() => null)
      default:
        return engine.execute(act, newDelivery())
    }
  }
}

function keysOf(looked: Looked, slackMs: number): Keys {
  const keys = looked.map(([key, ttlMs, value, type]) => {
    const entry: Entry = { type, value: valueOf(type, value), ttlMs: rounded(ttlMs, slackMs) }
    return [key, entry] as const
  })
  return Object.fromEntries(keys)
}

/** What locks are asked for, up to the next thing that happens to them. */
function turnsOf(history: readonly Act[]): readonly (readonly Act[])[] {
  const turns: Act[][] = []
  let open: Act[] | undefined
  for (const act of history) {
    const happens = act.op === 'time' || act.op.startsWith('other.')
    if (open === undefined || happens) turns.push((open = []))
    open.push(act)
    if (happens) open = undefined
  }
  return turns
}

/** The model with a clock of its own. */
export class Model {
  /** With one time for all, as a database has it. */
  readonly clock = new ManualClock(0)
  readonly #store = new MemoryStore(this.clock)
  readonly #engine = new MemoryEngine(this.#store)
  readonly #view: View
  #messages: string[] = []

  constructor(view: View = LOCKS) {
    this.#view = view
    for (const [topic, message] of view.names.flatMap((name) => view.topics(name))) {
      const { family, name, owner } = topic
      // Who has a channel of its own hears the common one, too.
      for (const heard of owner === undefined ? [topic] : [topic, { family, name }])
        this.#store.listen(heard, (hint, payload) => this.#messages.push(...[message(hint, payload)].flat()))
    }
  }

  async act(act: Act): Promise<unknown> {
    switch (act.op) {
      case 'time':
        this.clock.block(act.ms)
        return null
      case 'other.write':
        this.#write(act.name, { value: foreign(act.value), expiresAtMs: this.#endOf(act.ttlMs) })
        return null
      case 'other.delete':
        this.#write(act.name, { value: undefined })
        return null
      case 'other.persist':
        this.#write(act.name, { expiresAtMs: Infinity })
        return null
      default:
        return this.#engine.execute(act, newDelivery())
    }
  }

  /** How many keys there are: those of the locks, and tombstones. */
  get size(): number {
    return Object.keys(this.keys()).length
  }

  keys(): Keys {
    const { names, entries } = this.#view
    const nowMs = this.clock.now()
    return Object.fromEntries(names.flatMap((name) => entries(name, this.#store.read(name), nowMs)))
  }

  takeMessages(): readonly string[] {
    const messages = this.#messages
    this.#messages = []
    return messages
  }

  #endOf(ttlMs: number): number {
    return ttlMs === 0 ? Infinity : this.clock.now() + ttlMs
  }

  #write(name: string, change: Partial<KeyState>): void {
    this.#store.write(name, { ...this.#store.read(name), ...change })
  }
}

/** Re-entrant locks and mutexes. */
export const LOCKS: View = {
  names: NAMES,
  topics: (name) => [
    [{ family: 'lock', name }, () => `redisson_lock__channel:{${name}} 0`],
    [{ family: 'mutex', name }, () => `holdfast_mutex__channel:{${name}} 0`],
  ],
  entries: (name, { value, expiresAtMs, tombstones }, nowMs) => {
    const ttlMs = expiresAtMs === Infinity ? -1 : expiresAtMs - nowMs
    const entries = [...tombstones].map(([owner, endMs]) => {
      const prefix = isToken(owner) ? 'holdfast_mutex_tombstone' : 'redisson_unlock_latch'
      return [`${prefix}:{${name}}:${owner}`, { type: 'string', value: '1', ttlMs: endMs - nowMs }] as const
    })
    return value === undefined ? entries : [...entries, [name, { ...written(value), ttlMs }] as const]
  },
}

/** Fenced locks: the tokens lie beside them, and have no TTL. */
export const TOKENS: View = {
  ...LOCKS,
  entries: (name, state, nowMs) => {
    const token = state.token ?? 0
    const key = `redisson_lock_token:{${name}}`
    const entry = { type: 'string', value: String(token), ttlMs: -1 }
    return [...LOCKS.entries(name, state, nowMs), ...(token === 0 ? [] : [[key, entry] as const])]
  },
}

/** What another program writes, as a state has it. */
export function foreign(value: Foreign): KeyState['value'] {
  switch (value) {
    case 'string':
      // To a plain lock any string is somebody's token.
      return { kind: 'mutex', owner: 'somebody' }
    case 'transaction':
      return { kind: 'read-write', mode: 'write', counts: new Map([[IN_TRANSACTION, 1]]) }
    default:
      return { kind: 'foreign', hash: value === 'hash' }
  }
}

/** A base key's value as it lies in Redis. */
export function written(value: NonNullable<KeyState['value']>): {
  readonly type: string
  readonly value: unknown
} {
  switch (value.kind) {
    case 'lock':
      return { type: 'hash', value: strings(value.counts) }
    case 'read-write':
      return { type: 'hash', value: { mode: value.mode, ...strings(value.counts) } }
    case 'mutex':
      return { type: 'string', value: value.owner }
    case 'count':
      return { type: 'string', value: String(value.count) }
    case 'foreign':
      return value.hash ? { type: 'hash', value: { colour: 'red' } } : { type: 'list', value: ['theirs'] }
  }
}

/** A reservation as Redis stores it. */
export function reservationText({ waitedMs, permits, id }: Reservation): string {
  return `${String(waitedMs)} ${String(permits)} ${id}`
}

/** Counts as Redis keeps them. */
export function strings(counts: ReadonlyMap<string, number>): Record<string, string> {
  return Object.fromEntries([...counts].map(([owner, count]) => [owner, String(count)]))
}

/** A value as a look gives it, with the fields of a hash and the scores of a sorted set by their names. */
export function valueOf(type: string, value: readonly string[]): unknown {
  if (type === 'string') return value[0]
  if (type !== 'hash' && type !== 'zset') return value
  return Object.fromEntries(
    value.flatMap((field, i) => (i % 2 === 0 ? [[field, value[i + 1]] as const] : [])),
  )
}

/** The full TTL, if what is left differs from it by no more than the slack. */
export function rounded(ttlMs: number, slackMs: number): number {
  const full = Math.ceil(ttlMs / GRAIN_MS) * GRAIN_MS
  return ttlMs > 0 && full - ttlMs <= slackMs ? full : ttlMs
}

/** A reply whose TTL is the full one, if it differs from that by no more than the slack. */
export function comparable(reply: unknown, slackMs: number): unknown {
  const { ttlMs, ...rest } = { ...(reply as Partial<Replies[Operation['op']]> & { readonly ttlMs?: number }) }
  return ttlMs === undefined ? rest : { ...rest, ttlMs: rounded(ttlMs, slackMs) }
}
