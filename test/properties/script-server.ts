/** A Redis server that runs pipelined histories and takes a snapshot after each step. */
import { isDeepStrictEqual } from 'node:util'
import { Redis } from 'ioredis'
import { expect } from 'vitest'
import { createAdapter } from '../../src/stores/redis/clients/detect.ts'
import type { ClientAdapter, Script } from '../../src/stores/redis/clients/adapter.ts'
import * as scripts from '../../src/stores/redis/scripts.ts'
import { startRedis, type RedisServer } from '../support/server.ts'
import { withScript, applyMutation, type ScriptMutation } from './script-mutation.ts'
import { TIME_UNIT_MS } from './history.ts'
import { STEP_END_CHANNEL, MessageRecorder } from './message-recorder.ts'

/** Simulates the passing of time. TTLs are first rounded up to whole time units, to cancel out elapsed real time. */
export const ADVANCE_TIME_SCRIPT = `
for _, key in ipairs(redis.call('KEYS', '*')) do
  local left = redis.call('PTTL', key)
  if left >= 0 then
    left = math.ceil(left / ${TIME_UNIT_MS}) * ${TIME_UNIT_MS} - tonumber(ARGV[1])
    if left <= 0 then redis.call('DEL', key) else redis.call('PEXPIRE', key, left) end
  end
end`

/** The last statement of a snapshot script. Messages published before this marker belong to the step. */
export const END_STEP_LUA = `redis.call('PUBLISH', '${STEP_END_CHANNEL}', ARGV[1])`

/** Returns the name, TTL, value and type of every key. */
export const SNAPSHOT_SCRIPT = `
local seen = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local type = redis.call('TYPE', key).ok
  local value = {}
  if type == 'string' then value = {redis.call('GET', key)} end
  if type == 'hash' then value = redis.call('HGETALL', key) end
  if type == 'list' then value = redis.call('LRANGE', key, 0, -1) end
  if type == 'zset' then value = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES') end
  seen[#seen + 1] = {key, redis.call('PTTL', key), value, type}
end
${END_STEP_LUA}
return seen`

/** The reply of a snapshot script: each key with its TTL and value. */
export type KeySnapshot<Rest extends readonly unknown[] = readonly [readonly string[], string]> =
  readonly (readonly [key: string, ttlMs: number, ...Rest])[]

/** The replies, snapshot and published messages of one step. */
export interface StepOutcome<L> {
  readonly replies: readonly unknown[]
  readonly snapshot: L
  readonly messages: readonly string[]
}

/** Resolves once the pending operations have been sent. The engine batches the operations of one tick. */
export function nextTick(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve)
  })
}

/** Converts an error to a reply that never matches the model, so that the comparison reports it. */
export function errorAsReply(error: unknown): { readonly error: string } {
  return { error: String(error) }
}

/** Throws if the server's result differs from the model's. */
export function compare(
  found: object,
  expected: object,
  { number, actions }: { readonly number: number; readonly actions: readonly object[] },
): void {
  // Fast path: `toEqual` takes longer than the rest of the step.
  if (isDeepStrictEqual(found, expected)) return
  const where = `after step ${number}: ${actions.map((act) => JSON.stringify(act)).join(', ')}`
  expect(found, where).toEqual(expected)
}

const SCRIPTS: readonly Script[] = Object.values(scripts).map(({ script }) => script)

export class ScriptServer implements AsyncDisposable {
  readonly redis: Redis
  readonly #server: RedisServer
  readonly #recorder: MessageRecorder
  #corked = false
  readonly #mutated = new Map<ScriptMutation, Script>()

  private constructor(server: RedisServer, redis: Redis, recorder: MessageRecorder) {
    this.#server = server
    this.redis = redis
    this.#recorder = recorder
  }

  static async open(): Promise<ScriptServer> {
    const server = await startRedis()
    const redis = new Redis(server.port, '127.0.0.1')
    // Preload the scripts. A command that gets NOSCRIPT is resent after later commands, which would reorder the
    // steps.
    await Promise.all(SCRIPTS.map(({ source }) => redis.script('LOAD', source)))
    return new ScriptServer(server, redis, await MessageRecorder.open(redis))
  }

  /** Flushes the server and returns an adapter for it, with the mutation applied if one is given. */
  async begin(mutation: ScriptMutation | undefined): Promise<ClientAdapter> {
    const adapter = createAdapter(this.redis)
    const target = mutation === undefined ? adapter : withScript(adapter, await this.#loadMutated(mutation))
    this.#cork()
    // If the flush fails, the commands after it fail too and report the error.
    this.redis.flushall().catch(() => undefined)
    return target
  }

  /**
   * Queues a snapshot after the commands sent so far. The server runs commands in order, so the next step can be sent
   * without waiting.
   */
  after<L = KeySnapshot>(
    replies: Promise<readonly unknown[]>,
    snapshotScript: string = SNAPSHOT_SCRIPT,
  ): Promise<StepOutcome<L>> {
    this.#cork()
    const { marker, messages } = this.#recorder.next()
    const snapshot = this.redis.eval(snapshotScript, 0, marker) as Promise<L>
    const outcome = Promise.all([replies, snapshot, messages]).then(([replies, snapshot, messages]) => ({
      replies,
      snapshot,
      messages,
    }))
    // The later steps of a history are not awaited once an earlier step has failed.
    outcome.catch(() => undefined)
    return outcome
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#recorder.close()
    this.redis.disconnect()
    await this.#server.stop()
  }

  /** Combines all commands of this event loop iteration into one socket write. */
  #cork(): void {
    if (this.#corked) return
    this.#corked = true
    const { stream } = this.redis
    stream.cork()
    setImmediate(() => {
      this.#corked = false
      stream.uncork()
    })
  }

  async #loadMutated(mutation: ScriptMutation): Promise<Script> {
    const known = this.#mutated.get(mutation)
    if (known !== undefined) return known
    const script = SCRIPTS.find(({ name }) => name === mutation.script)
    if (script === undefined) throw new Error(`Unknown script ${mutation.script}`)
    const mutated = applyMutation(script, mutation)
    await this.redis.script('LOAD', mutated.source)
    this.#mutated.set(mutation, mutated)
    return mutated
  }
}
