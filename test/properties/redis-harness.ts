/** Runs a history against both the Lua scripts on a real server and the model. */
import type { Redis } from 'ioredis'
import { ManualClock, systemClock } from '../../src/util/clock.ts'
import { newDelivery, type WakeNotification, type Topic } from '../../src/engine/engine.ts'
import { MemoryEngine } from '../../src/stores/memory/engine.ts'
import { MemoryStore } from '../../src/stores/memory/store.ts'
import type { KeyState, Reservation } from '../../src/engine/model/state.ts'
import { encodeTick } from '../../src/engine/model/tick.ts'
import { updateAfter } from '../../src/engine/model/waitlist.ts'
import type { Operation, Replies } from '../../src/engine/operations.ts'
import { RedisEngine } from '../../src/stores/redis/engine.ts'
import type { ScriptMutation } from './script-mutation.ts'
import {
  TIME_UNIT_MS,
  TRANSACTION_OWNER,
  isToken,
  NAMES,
  type Action,
  type UnrelatedValueType,
} from './history.ts'
import {
  errorAsReply,
  compare,
  nextTick,
  ADVANCE_TIME_SCRIPT,
  ScriptServer,
  type KeySnapshot,
  type StepOutcome,
} from './script-server.ts'

/** A key in the form that is compared. A TTL of -1 means none. */
export interface KeyEntry {
  readonly type: string
  readonly value: unknown
  readonly ttlMs: number
}

/** All keys by name. */
export type Keys = Record<string, KeyEntry>

/** Maps the model's state for one type of object to Redis keys and messages. */
export interface StateView {
  /** The object names that the histories use. */
  readonly names: readonly string[]
  /** The topics of an object, each with a function that formats a notification as its Redis channel and payload. */
  readonly topics: (
    name: string,
  ) => readonly (readonly [
    Topic,
    (notification: WakeNotification, payload?: string) => string | readonly string[],
  ])[]
  /** Returns the Redis keys that represent a model state. */
  readonly entries: (name: string, state: KeyState, nowMs: number) => (readonly [string, KeyEntry])[]
  /** Normalises a reply that contains times other than `ttlMs`. */
  readonly reply?: (reply: unknown) => unknown
  /** Normalises a value on Redis that contains times. */
  readonly value?: (key: string, value: unknown) => unknown
}

/** Tolerance for TTLs and expiry times, in addition to the time that the test has taken. */
const SLACK_MS = 1_000

const UNRELATED_WRITERS: Record<UnrelatedValueType, (redis: Redis, name: string) => Promise<unknown>> = {
  list: (redis, name) => redis.rpush(name, 'theirs'),
  hash: (redis, name) => redis.hset(name, 'colour', 'red'),
  string: (redis, name) => redis.set(name, 'somebody'),
  transaction: (redis, name) => redis.hset(name, 'mode', 'write', TRANSACTION_OWNER, '1'),
}

/** How a history is run. */
export interface RunOptions {
  /** A bug to inject into a script. */
  readonly mutation?: ScriptMutation | undefined
  readonly view?: StateView
  /** Issues consecutive operations in the same tick, so that they are batched. */
  readonly batched?: boolean
}

/** The observable result of a step, on the server or in the model. */
interface StepResult {
  readonly replies: readonly unknown[]
  readonly keys: Keys
  readonly messages: readonly string[]
}

/** A step in flight, with its expected result. */
interface PendingStep {
  readonly actions: readonly Action[]
  readonly outcome: Promise<StepOutcome<KeySnapshot>>
  readonly expected: StepResult
}

/** Compares the Lua scripts, optionally mutated, on a real server with the model. */
export class RedisHarness implements AsyncDisposable {
  readonly #server: ScriptServer

  private constructor(server: ScriptServer) {
    this.#server = server
  }

  static async open(): Promise<RedisHarness> {
    return new RedisHarness(await ScriptServer.open())
  }

  /** Sends a history. The returned function throws at the first step where the scripts and the model differ. */
  async send(history: readonly Action[], options: RunOptions = {}): Promise<() => Promise<void>> {
    const adapter = await this.#server.begin(options.mutation)
    // Steps are pipelined, so a renewal of several names must not wait for the probe of the topology.
    const engine = new RedisEngine(adapter, { clock: systemClock, subscriber: undefined, batching: 'on' })
    const startMs = performance.now()
    const steps = await this.#sendAll(history, engine, options)
    return () => this.#check(steps, startMs, options.view ?? LOCKS)
  }

  async #check(steps: readonly PendingStep[], startMs: number, view: StateView): Promise<void> {
    for (const [i, { actions, outcome, expected }] of steps.entries()) {
      const { replies, snapshot, messages } = await outcome
      const slackMs = SLACK_MS + performance.now() - startMs
      const found: StepResult = {
        replies: replies.map((reply) => normalizeReply(reply, slackMs)),
        keys: keysOf(snapshot, slackMs, view),
        messages,
      }
      compare(found, expected, { number: i + 1, actions })
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server[Symbol.asyncDispose]()
  }

  /** Pipelines all steps, each followed by a snapshot, and applies the same steps to the model. */
  async #sendAll(
    history: readonly Action[],
    engine: RedisEngine,
    { view = LOCKS, batched = false }: RunOptions,
  ): Promise<readonly PendingStep[]> {
    const model = new Model(view)
    const steps: PendingStep[] = []
    for (const actions of batched ? batchesOf(history) : history.map((act) => [act])) {
      const startUs = actions.some((act) => 'fencingTokens' in act) ? this.#serverTimeUs() : undefined
      const replies = Promise.all(actions.map((act) => this.#act(engine, act).catch(errorAsReply)))
      if (startUs !== undefined) await this.#followServerClock(model, await startUs, await replies)
      // A batch may fall back to a second command, which must precede the snapshot.
      if (batched) await replies
      const outcome = this.#server.after(replies)
      const expectedReplies: unknown[] = []
      for (const act of actions) expectedReplies.push(normalizeReply(await model.act(act), 0))
      await nextTick()
      const expected = { replies: expectedReplies, keys: model.keys(), messages: model.takeMessages() }
      steps.push({ actions, outcome, expected })
    }
    return steps
  }

  /**
   * Sets the model's wall clock to the time that a single script has read. Only its token reveals that time, so the
   * token is believed as far as it lies between the server's times before and after the script.
   */
  async #followServerClock(model: Model, startUs: number, [reply]: readonly unknown[]): Promise<void> {
    const { token = 0 } = reply as { readonly token?: number }
    const timeUs = Math.min(Math.max(token, startUs), await this.#serverTimeUs())
    // The model rounds down, so the half absorbs the error of the division.
    model.clock.wall = () => (timeUs + 0.5) / 1_000
  }

  async #serverTimeUs(): Promise<number> {
    const [seconds, microseconds] = await this.#server.redis.time()
    return Number(seconds) * 1_000_000 + Number(microseconds)
  }

  #act(engine: RedisEngine, act: Action): Promise<unknown> {
    const { redis } = this.#server
    switch (act.op) {
      case 'time':
        return redis.eval(ADVANCE_TIME_SCRIPT, 0, act.ms)
      case 'other.write':
        return Promise.all([
          redis.del(act.name),
          UNRELATED_WRITERS[act.value](redis, act.name),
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

function keysOf(snapshot: KeySnapshot, slackMs: number, view: StateView): Keys {
  const keys = snapshot.map(([key, ttlMs, stored, type]) => {
    const value = decodeValue(type, stored)
    const entry: KeyEntry = { type, value: view.value?.(key, value) ?? value, ttlMs: rounded(ttlMs, slackMs) }
    return [key, entry] as const
  })
  return Object.fromEntries(keys)
}

/** Groups consecutive operations into batches. Each time step or write by another program is a batch of its own. */
export function batchesOf<A extends { readonly op: string }>(
  history: readonly A[],
): readonly (readonly A[])[] {
  const batches: A[][] = []
  let open: A[] | undefined
  for (const act of history) {
    const isExternal = /^(time$|skew$|other\.|queue\.|deadlines\.)/.test(act.op)
    if (open === undefined || isExternal) batches.push((open = []))
    open.push(act)
    if (isExternal) open = undefined
  }
  return batches
}

/** The in-memory model, driven by a manual clock. */
export class Model {
  /** Clients and server share this clock, as they do with a SQL database. */
  readonly clock = new ManualClock(0)
  readonly #store = new MemoryStore(this.clock)
  readonly #engine = new MemoryEngine(this.#store)
  readonly #view: StateView
  #messages: string[] = []

  constructor(view: StateView = LOCKS) {
    this.#view = view
    for (const [topic, message] of view.names.flatMap((name) => view.topics(name))) {
      const { family, name, owner, waiter } = topic
      // A fair lock's waiter also listens on the shared channel. The model addresses both kinds of waiter as `owner`.
      const own = waiter === undefined ? topic : { family, name, owner: waiter }
      for (const received of owner === undefined ? [own] : [own, { family, name }])
        this.#store.listen(received, (notification, payload) =>
          this.#messages.push(...[message(notification, payload)].flat()),
        )
    }
  }

  async act(act: Action): Promise<unknown> {
    switch (act.op) {
      case 'time':
        this.clock.block(act.ms)
        return null
      case 'other.write':
        this.#write(act.name, { value: unrelatedValue(act.value), expiresAtMs: this.#endOf(act.ttlMs) })
        return null
      case 'other.delete':
        this.#write(act.name, { value: undefined })
        return null
      case 'other.persist':
        this.#write(act.name, { expiresAtMs: Infinity })
        return null
      default: {
        const reply = await this.#engine.execute(act, newDelivery())
        const update = 'joins' in act && 'outcome' in reply ? updateAfter(act, reply.outcome) : undefined
        return {
          ...reply,
          ...(update && { ahead: (await this.#engine.execute(update, newDelivery())).ahead }),
        }
      }
    }
  }

  /** The number of keys, including tombstones. */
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

  #write(name: string, mutation: Partial<KeyState>): void {
    this.#store.write(name, { ...this.#store.read(name), ...mutation })
  }
}

/** Re-entrant locks and mutexes. */
export const LOCKS: StateView = {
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
    return value === undefined ? entries : [...entries, [name, { ...toRedisValue(value), ttlMs }] as const]
  },
}

/** Fenced locks. Each has an additional token counter without a TTL. */
export const TOKENS: StateView = {
  ...LOCKS,
  entries: (name, state, nowMs) => {
    const token = state.token ?? 0
    const key = `redisson_lock_token:{${name}}`
    const entry = { type: 'string', value: String(token), ttlMs: -1 }
    return [...LOCKS.entries(name, state, nowMs), ...(token === 0 ? [] : [[key, entry] as const])]
  },
}

/** Returns the model value for data written by another program. */
export function unrelatedValue(value: UnrelatedValueType): KeyState['value'] {
  switch (value) {
    case 'string':
      // A mutex treats any string as another holder's token.
      return { kind: 'mutex', owner: 'somebody' }
    case 'transaction':
      return { kind: 'read-write', mode: 'write', counts: new Map([[TRANSACTION_OWNER, 1]]) }
    default:
      return { kind: 'unrelated', hash: value === 'hash' }
  }
}

/** Returns the Redis type and value of an object's main key. */
export function toRedisValue(value: NonNullable<KeyState['value']>): {
  readonly type: string
  readonly value: unknown
} {
  switch (value.kind) {
    case 'lock':
      return { type: 'hash', value: stringifyCounts(value.counts) }
    case 'read-write':
      return { type: 'hash', value: { mode: value.mode, ...stringifyCounts(value.counts) } }
    case 'mutex':
      return { type: 'string', value: value.owner }
    case 'tick':
      return { type: 'string', value: encodeTick(value) }
    case 'run':
      return { type: 'string', value: value.text }
    case 'count':
      return { type: 'string', value: String(value.count) }
    case 'unrelated':
      return value.hash ? { type: 'hash', value: { colour: 'red' } } : { type: 'list', value: ['theirs'] }
  }
}

/** A reservation as Redis stores it. */
export function reservationText({ waitedMs, permits, id }: Reservation): string {
  return `${String(waitedMs)} ${String(permits)} ${id}`
}

/** Converts hold counts to the fields of a Redis hash. */
export function stringifyCounts(counts: ReadonlyMap<string, number>): Record<string, string> {
  return Object.fromEntries([...counts].map(([owner, count]) => [owner, String(count)]))
}

/** Decodes a snapshot value. Hashes and sorted sets become objects keyed by field or member. */
export function decodeValue(type: string, value: readonly string[]): unknown {
  if (type === 'string') return value[0]
  if (type !== 'hash' && type !== 'zset') return value
  return Object.fromEntries(
    value.flatMap((field, i) => (i % 2 === 0 ? [[field, value[i + 1]] as const] : [])),
  )
}

/** Rounds a TTL up to whole time units if the difference is within `slackMs`. */
export function rounded(ttlMs: number, slackMs: number): number {
  const full = Math.ceil(ttlMs / TIME_UNIT_MS) * TIME_UNIT_MS
  return ttlMs > 0 && full - ttlMs <= slackMs ? full : ttlMs
}

/** Returns the reply with its `ttlMs` rounded as by `rounded`. */
export function normalizeReply(reply: unknown, slackMs: number): unknown {
  const { ttlMs, ...rest } = { ...(reply as Partial<Replies[Operation['op']]> & { readonly ttlMs?: number }) }
  // An engine may omit the rank of a waiter that has nobody ahead.
  if ('ahead' in rest && !rest.ahead) delete rest.ahead
  return ttlMs === undefined ? rest : { ...rest, ttlMs: rounded(ttlMs, slackMs) }
}
