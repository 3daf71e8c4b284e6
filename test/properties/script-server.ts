/** A server on which whole histories run ahead of their replies, and what each of their steps has left there. */
import { isDeepStrictEqual } from 'node:util'
import { Redis } from 'ioredis'
import { expect } from 'vitest'
import { createAdapter } from '../../src/stores/redis/clients/detect.js'
import type { ClientAdapter, Script } from '../../src/stores/redis/clients/adapter.js'
import type { ScriptDefinition } from '../../src/stores/redis/script.js'
import * as scripts from '../../src/stores/redis/scripts.js'
import { startRedis, type RedisServer } from '../support/server.js'
import { withScript, applyMutation, type ScriptMutation } from './script-mutation.js'
import { TIME_UNIT_MS } from './history.js'
import { STEP_END_CHANNEL, MessageRecorder } from './message-recorder.js'

/** Lets time go by: TTLs are whole grains before and after, whatever real time has taken of them. */
export const ADVANCE_TIME_SCRIPT = `
for _, key in ipairs(redis.call('KEYS', '*')) do
  local left = redis.call('PTTL', key)
  if left >= 0 then
    left = math.ceil(left / ${TIME_UNIT_MS}) * ${TIME_UNIT_MS} - tonumber(ARGV[1])
    if left <= 0 then redis.call('DEL', key) else redis.call('PEXPIRE', key, left) end
  end
end`

/** How a script that looks ends its step: the messages that come before this one are of that step. */
export const END_STEP_LUA = `redis.call('PUBLISH', '${STEP_END_CHANNEL}', ARGV[1])`

/** Gives key, TTL, value and type of all that there is. */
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

/** A key, its TTL, and what a look makes of its value. */
export type KeySnapshot<Rest extends readonly unknown[] = readonly [readonly string[], string]> =
  readonly (readonly [key: string, ttlMs: number, ...Rest])[]

/** What a step came to. */
export interface StepOutcome<L> {
  readonly replies: readonly unknown[]
  readonly snapshot: L
  readonly messages: readonly string[]
}

/**
 * Resolves when what was asked for before has been sent: operations of one turn of the event loop may share a command.
 */
export function nextTick(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve)
  })
}

/** What was asked for came to this error: no model answers so. */
export function errorAsReply(error: unknown): { readonly error: string } {
  return { error: String(error) }
}

/** Throws if the server has not come to what the model has come to. */
export function compare(
  found: object,
  expected: object,
  { number, actions }: { readonly number: number; readonly actions: readonly object[] },
): void {
  // The comparison that says what differs takes longer than all the rest of a step.
  if (isDeepStrictEqual(found, expected)) return
  const where = `after step ${number}: ${actions.map((act) => JSON.stringify(act)).join(', ')}`
  expect(found, where).toEqual(expected)
}

const SCRIPTS: readonly Script[] = Object.values(scripts).flatMap(
  ({ script, batch }: ScriptDefinition<never, unknown>) =>
    batch === undefined ? [script] : [script, batch.script],
)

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
    // A command whose script is not known yet is sent again, behind those that followed it.
    await Promise.all(SCRIPTS.map(({ source }) => redis.script('LOAD', source)))
    return new ScriptServer(server, redis, await MessageRecorder.open(redis))
  }

  /** Empties the server, and gives a port to it, with a script that is broken on purpose if there is a change. */
  async begin(mutation: ScriptMutation | undefined): Promise<ClientAdapter> {
    const adapter = createAdapter(this.redis)
    const target = mutation === undefined ? adapter : withScript(adapter, await this.#loadMutated(mutation))
    this.#cork()
    // If this fails, so does all that is sent behind it.
    this.redis.flushall().catch(() => undefined)
    return target
  }

  /**
   * Looks at what the commands leave that were sent before, without waiting for anything: the server does one after the
   * other, so that the next step can be sent right behind.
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
    // Nobody waits for the later steps of a history whose earlier ones have failed.
    outcome.catch(() => undefined)
    return outcome
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#recorder.close()
    this.redis.disconnect()
    await this.#server.stop()
  }

  /** Everything goes out in one write that is asked for before somebody waits for a reply. */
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
    if (script === undefined) throw new Error(`there is no script ${mutation.script}`)
    const mutated = applyMutation(script, mutation)
    await this.redis.script('LOAD', mutated.source)
    this.#mutated.set(mutation, mutated)
    return mutated
  }
}
