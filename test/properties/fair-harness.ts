/** Runs a fair lock history against both the Lua scripts on a real server and the model. */
import { ManualClock } from '../../src/util/clock.ts'
import { newDelivery } from '../../src/engine/engine.ts'
import { MemoryEngine } from '../../src/stores/memory/engine.ts'
import { MemoryStore } from '../../src/stores/memory/store.ts'
import type { FairQueue, KeyState } from '../../src/engine/model/state.ts'
import type { Operation } from '../../src/engine/operations.ts'
import type { ClientAdapter } from '../../src/stores/redis/clients/adapter.ts'
import { RedisEngine } from '../../src/stores/redis/engine.ts'
import type { ScriptMutation } from './script-mutation.ts'
import { FAIR_NAME, FAIR_OWNERS, WALL_CLOCK_START_MS, type FairAction } from './fair-history.ts'
import { TIME_UNIT_MS } from './history.ts'
import {
  errorAsReply,
  compare,
  nextTick,
  ADVANCE_TIME_SCRIPT,
  ScriptServer,
  type KeySnapshot,
  type StepOutcome,
} from './script-server.ts'
import { batchesOf, decodeValue } from './redis-harness.ts'

const QUEUE = `redisson_lock_queue:{${FAIR_NAME}}`
const DEADLINES = `redisson_lock_timeout:{${FAIR_NAME}}`
const CHANNEL = `redisson_lock__channel:{${FAIR_NAME}}`

/** A key in the form that is compared. Times are rounded to whole time units. */
interface StoredKey {
  readonly type: string
  readonly value: unknown
  readonly ttlMs: number
}

type Keys = Record<string, StoredKey>

/** The observable result of a step, on the server or in the model. */
interface StepResult {
  readonly replies: readonly unknown[]
  readonly keys: Keys
  readonly messages: readonly string[]
}

/** A history whose actions are grouped by the tick in which they are issued. */
type Ticks = readonly (readonly FairAction[])[]

/** A step in flight, with its expected result. */
interface PendingStep {
  readonly actions: readonly FairAction[]
  readonly outcome: Promise<StepOutcome<KeySnapshot>>
  readonly expected: StepResult
}

/** Compares the Lua scripts, optionally mutated, on a real server with the model. */
export class FairHarness implements AsyncDisposable {
  readonly #server: ScriptServer

  private constructor(server: ScriptServer) {
    this.#server = server
  }

  static async open(): Promise<FairHarness> {
    return new FairHarness(await ScriptServer.open())
  }

  /** Sends a history. The returned function throws at the first step where the scripts and the model differ. */
  send(history: readonly FairAction[], mutation?: ScriptMutation): Promise<() => Promise<void>> {
    return this.#send(
      history.map((act) => [act]),
      mutation,
    )
  }

  /** Like `send`, but issues consecutive operations in the same tick, so that they are batched. */
  sendBatched(history: readonly FairAction[]): Promise<() => Promise<void>> {
    return this.#send(batchesOf(history), undefined)
  }

  async #send(history: Ticks, mutation: ScriptMutation | undefined): Promise<() => Promise<void>> {
    const steps = await this.#sendAll(history, await this.#server.begin(mutation))
    return () => this.#check(steps)
  }

  async #check(steps: readonly PendingStep[]): Promise<void> {
    for (const [i, { actions, outcome, expected }] of steps.entries()) {
      const { replies, snapshot, messages } = await outcome
      const found: StepResult = { replies: replies.map(roundReplyTimes), keys: keysOf(snapshot), messages }
      compare(found, expected, { number: i + 1, actions })
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server[Symbol.asyncDispose]()
  }

  /** Pipelines all steps, each followed by a snapshot, and applies the same steps to the model. */
  async #sendAll(history: Ticks, adapter: ClientAdapter): Promise<readonly PendingStep[]> {
    const model = new FairModel()
    // The engine shares the model's clock. It only uses it for wall-clock time.
    const scripts = new RedisEngine(adapter, { clock: model.clock, subscriber: undefined, batching: 'on' })
    const steps: PendingStep[] = []
    for (const actions of history) {
      const pendingReplies = Promise.all(actions.map((act) => this.#act(scripts, act).catch(errorAsReply)))
      // A call that fails in a batch is resent, which must precede the snapshot.
      await (actions.length > 1 ? pendingReplies : nextTick())
      const outcome = this.#server.after(pendingReplies)
      const replies: unknown[] = []
      for (const act of actions) replies.push(roundReplyTimes(await model.act(act)))
      steps.push({
        actions,
        outcome,
        expected: { replies, keys: model.keys(), messages: model.takeMessages() },
      })
    }
    return steps
  }

  #act(scripts: RedisEngine, act: FairAction): Promise<unknown> {
    const { redis } = this.#server
    switch (act.op) {
      case 'time':
        return redis.eval(ADVANCE_TIME_SCRIPT, 0, act.ms)
      case 'other.delete':
        return redis.del(FAIR_NAME).then(() => null)
      case 'other.persist':
        return redis.persist(FAIR_NAME).then(() => null)
      case 'other.write':
        return Promise.all([
          redis.del(FAIR_NAME),
          act.type === 'list' ? redis.rpush(FAIR_NAME, 'theirs') : redis.hset(FAIR_NAME, 'colour', 'red'),
        ]).then(() => null)
      case 'queue.delete':
        return redis.del(QUEUE).then(() => null)
      case 'deadlines.delete':
        return redis.del(DEADLINES).then(() => null)
      case 'queue.push':
        return redis.rpush(QUEUE, act.owner).then(() => null)
      case 'deadlines.add':
        return redis.zadd(DEADLINES, act.atMs, act.owner).then(() => null)
      default:
        return scripts.execute(act, newDelivery())
    }
  }
}

function keysOf(snapshot: KeySnapshot): Keys {
  const keys = snapshot.map(([key, ttlMs, items, type]): [string, StoredKey] => {
    const value = decodeValue(type, items)
    // Only Redis has a TTL for the queue, so the model has none. fair-dead-waiters.test.ts checks it.
    const modelTtlMs = key === QUEUE || key === DEADLINES ? -1 : roundToUnit(ttlMs)
    return [key, { type, value: type === 'zset' ? scoresOf(value) : value, ttlMs: modelTtlMs }]
  })
  return Object.fromEntries(keys)
}

function scoresOf(value: unknown): Record<string, number> {
  const scores = Object.entries(value as Record<string, string>)
  return Object.fromEntries(scores.map(([owner, score]) => [owner, roundToUnit(Number(score))]))
}

/** The model of a fair lock. The Redis engine shares its manual clock. */
export class FairModel {
  readonly clock = new ManualClock(WALL_CLOCK_START_MS)
  readonly #store = new MemoryStore(this.clock)
  readonly #engine = new MemoryEngine(this.#store)
  #messages: string[] = []

  constructor() {
    for (const owner of FAIR_OWNERS)
      this.#store.listen({ family: 'lock', name: FAIR_NAME, owner }, () =>
        this.#messages.push(`${CHANNEL}:${owner} 0`),
      )
    this.#store.listen({ family: 'lock', name: FAIR_NAME }, () => this.#messages.push(`${CHANNEL} 0`))
  }

  async act(act: FairAction): Promise<unknown> {
    const { owners, deadlines } = this.queue
    switch (act.op) {
      case 'time':
        this.clock.block(act.ms)
        return null
      case 'other.delete':
        return this.#write({ value: undefined, expiresAtMs: Infinity })
      case 'other.persist':
        return this.#write({ expiresAtMs: Infinity })
      case 'other.write':
        return this.#write({ value: { kind: 'unrelated', hash: act.type === 'hash' }, expiresAtMs: Infinity })
      case 'queue.delete':
        return this.#write({ fair: { owners: [], deadlines } })
      case 'deadlines.delete':
        return this.#write({ fair: { owners, deadlines: new Map() } })
      case 'queue.push':
        return this.#write({ fair: { owners: [...owners, act.owner], deadlines } })
      case 'deadlines.add':
        return this.#write({ fair: { owners, deadlines: new Map(deadlines).set(act.owner, act.atMs) } })
      default:
        return this.#engine.execute<Operation>(act, newDelivery())
    }
  }

  get state(): KeyState {
    return this.#store.read(FAIR_NAME)
  }

  get queue(): FairQueue {
    return this.state.fair ?? { owners: [], deadlines: new Map() }
  }

  keys(): Keys {
    const { value, expiresAtMs, tombstones } = this.state
    const { owners, deadlines } = this.queue
    const nowMs = this.clock.now()
    const ttlMs = expiresAtMs === Infinity ? -1 : expiresAtMs - nowMs
    const scored = Object.fromEntries([...deadlines].map(([owner, ms]) => [owner, roundToUnit(ms)]))
    const keys: Keys = {}
    if (value !== undefined) keys[FAIR_NAME] = { ...toRedisValue(value), ttlMs }
    if (owners.length > 0) keys[QUEUE] = { type: 'list', value: [...owners], ttlMs: -1 }
    if (deadlines.size > 0) keys[DEADLINES] = { type: 'zset', value: scored, ttlMs: -1 }
    for (const [owner, endMs] of tombstones)
      keys[`redisson_unlock_latch:{${FAIR_NAME}}:${owner}`] = {
        type: 'string',
        value: '1',
        ttlMs: endMs - nowMs,
      }
    return keys
  }

  takeMessages(): readonly string[] {
    const messages = this.#messages
    this.#messages = []
    return messages
  }

  #write(mutation: Partial<KeyState>): null {
    this.#store.write(FAIR_NAME, { ...this.state, ...mutation })
    return null
  }
}

function toRedisValue(value: NonNullable<KeyState['value']>): {
  readonly type: string
  readonly value: unknown
} {
  if (value.kind === 'lock') {
    const counts = [...value.counts].map(([owner, count]) => [owner, String(count)])
    return { type: 'hash', value: Object.fromEntries(counts) }
  }
  return value.kind === 'unrelated' && value.hash
    ? { type: 'hash', value: { colour: 'red' } }
    : { type: 'list', value: ['theirs'] }
}

/** Rounds away the real time that has elapsed from a TTL or from a deadline derived from one. */
function roundToUnit(ms: number): number {
  return ms === -1 ? ms : Math.round(ms / TIME_UNIT_MS) * TIME_UNIT_MS
}

/** Rounds all times in a reply to whole time units. */
export function roundReplyTimes(reply: unknown): unknown {
  if (typeof reply !== 'object' || reply === null) return reply
  const times: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(reply) as [string, unknown][])
    times[key] = typeof value === 'number' && value > 0 ? roundToUnit(value) : value
  return times
}
