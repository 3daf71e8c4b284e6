/** One history of permits on two sides: the Lua scripts in a real server, and the model. */
import { systemClock } from '../../src/util/clock.js'
import { newDelivery } from '../../src/engine/engine.js'
import { reserve } from '../../src/engine/model/reservation.js'
import * as model from '../../src/engine/model/permits.js'
import { FREE, type KeyState, type Transition } from '../../src/engine/model/state.js'
import type { PermitsOperation } from '../../src/engine/operations.js'
import type { ClientAdapter } from '../../src/stores/redis/clients/adapter.js'
import { RedisEngine } from '../../src/stores/redis/engine.js'
import type { Change } from './script-mutation.js'
import { GRAIN_MS, NAME, type PermitAct } from './permits-history.js'
import { asReply, compare, END, nextTurn, ScriptServer, type Looked, type Outcome } from './script-server.js'
import { reservationText } from './redis-harness.js'

const LEASES = `{${NAME}}:timeout`
const CHANNEL = `redisson_sc:{${NAME}}`
/** How far a time may be behind, besides the time that the test itself took. */
const SLACK_MS = 1_000
const AHEAD_MS = 500
const ENDLESS = model.NEVER_EXPIRES_MS

/** Both sides as they are compared: times are what is left of them, in milliseconds; -1: no TTL. */
interface Seen {
  readonly reply: unknown
  readonly keys: Readonly<Record<string, unknown>>
  readonly messages: readonly string[]
}

// Takes time off the TTLs and off the expiries, in whole grains.
const PASS = `
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local function less(left) return math.ceil(left / ${GRAIN_MS}) * ${GRAIN_MS} - tonumber(ARGV[1]) end
for _, key in ipairs(redis.call('KEYS', '*')) do
  local left = redis.call('PTTL', key)
  if left >= 0 and less(left) <= 0 then redis.call('DEL', key)
  elseif left >= 0 then redis.call('PEXPIRE', key, less(left)) end
end
local out = redis.call('ZRANGE', KEYS[1], 0, -1, 'WITHSCORES')
for i = 1, #out, 2 do
  local score = tonumber(out[i + 1])
  if score < ${ENDLESS} then redis.call('ZADD', KEYS[1], now + less(score - now), out[i]) end
end`

const LOOK = `
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local seen = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local type = redis.call('TYPE', key).ok
  local value = type
  if type == 'string' then value = redis.call('GET', key) end
  if type == 'zset' then
    value = {}
    for i, word in ipairs(redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')) do
      if i % 2 == 1 then word = word:gsub('.', function(byte) return string.format('%02x', byte:byte()) end)
      elseif tonumber(word) == ${ENDLESS} then word = 'endless'
      else word = string.format('%.0f', word - now) end
      value[i] = word
    end
  end
  seen[#seen + 1] = {key, redis.call('PTTL', key), value}
end
${END}
return seen`

type LookedAt = Looked<readonly [string | readonly string[]]>

/** A step that the server is still busy with, and what it should come to. */
interface Sent {
  readonly act: PermitAct
  readonly outcome: Promise<Outcome<LookedAt>>
  readonly expected: Seen
}

/** The scripts (or what a test made of them) on a server, and the model beside it. */
export class PermitSides implements AsyncDisposable {
  readonly #server: ScriptServer

  private constructor(server: ScriptServer) {
    this.#server = server
  }

  static async open(): Promise<PermitSides> {
    return new PermitSides(await ScriptServer.open())
  }

  /** Sends a history to both sides; what it gives throws at the first step after which they disagree. */
  async send(history: readonly PermitAct[], change?: Change): Promise<() => Promise<void>> {
    const port = await this.#server.begin(change)
    const startMs = performance.now()
    const steps = await this.#sendAll(history, port)
    return () => this.#judge(steps, startMs)
  }

  async #judge(steps: readonly Sent[], startMs: number): Promise<void> {
    for (const [i, { act, outcome, expected }] of steps.entries()) {
      const { replies, looked, messages } = await outcome
      const slackMs = SLACK_MS + performance.now() - startMs
      const found: Seen = { reply: comparable(replies[0], slackMs), keys: keysOf(looked, slackMs), messages }
      compare(found, expected, { number: i + 1, acts: [act] })
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server[Symbol.asyncDispose]()
  }

  /** Sends all steps, each with a look behind it, and has the model do the same meanwhile. */
  async #sendAll(history: readonly PermitAct[], port: ClientAdapter): Promise<readonly Sent[]> {
    let skewMs = 0
    const clock = { ...systemClock, wall: () => Date.now() + skewMs }
    const scripts = new RedisEngine(port, { clock, subscriber: undefined, batching: 'on' })
    const expected = new PermitModel()
    const steps: Sent[] = []
    for (const act of history) {
      if (act.op === 'skew') skewMs = act.ms
      const replies = Promise.all([this.#act(scripts, act).catch(asReply)])
      // The server writes its own time then: what is sent before that with the client's would be of an earlier one.
      if (act.op === 'time') await replies
      steps.push({ act, outcome: this.#server.after(replies, LOOK), expected: expected.act(act) })
      await nextTurn()
    }
    return steps
  }

  #act(scripts: RedisEngine, act: PermitAct): Promise<unknown> {
    const { redis } = this.#server
    switch (act.op) {
      case 'skew':
        return Promise.resolve(null)
      case 'time':
        // What is no sorted set has no expiries.
        return redis.eval(PASS, 1, LEASES, act.ms)
      case 'other.write':
        return Promise.all([
          redis.del(NAME),
          act.value === 'list' ? redis.rpush(NAME, 'theirs') : redis.set(NAME, act.value),
        ]).then(() => null)
      case 'other.delete':
        return redis.del(act.key === 'count' ? NAME : LEASES).then(() => null)
      default:
        return scripts.execute(act, newDelivery())
    }
  }
}

function keysOf(looked: LookedAt, slackMs: number): Seen['keys'] {
  const keys = looked.map(([key, ttlMs, value]) => {
    const shown = typeof value === 'string' ? value : leasesOf(value, slackMs)
    return [key, { value: shown, ttlMs: ttlMs === -1 ? -1 : rounded(ttlMs, slackMs) }] as const
  })
  return Object.fromEntries(keys)
}

type Stepping = (state: KeyState, operation: never, moment: model.PermitClocks) => Transition<unknown>

const STEPS: Readonly<Record<Exclude<PermitsOperation['op'], 'permits.renew'>, Stepping>> = {
  'permits.acquire': model.acquire,
  'permits.release': model.release,
  'permits.releaseByIds': model.releaseByIds,
  'permits.update': model.update,
  'permits.ttl': model.ttl,
  'permits.count': model.count,
  'permits.set': model.set,
  'permits.try-set': model.trySet,
  'permits.add': model.add,
}

/** The model, with a clock for the server and one for the client. */
export class PermitModel {
  state: KeyState = FREE
  #nowMs = 1_000_000
  #skewMs = 0

  /** How many permits have expired. */
  get expired(): number {
    return [...(this.state.permits?.values() ?? [])].filter((untilMs) => untilMs <= this.#nowMs).length
  }

  act(act: PermitAct): Seen {
    const { reply, messages } = this.#step(act)
    return { reply: comparable(reply, 0), keys: this.#keys(), messages }
  }

  #step(act: PermitAct): { readonly reply: unknown; readonly messages: readonly string[] } {
    switch (act.op) {
      case 'skew':
        this.#skewMs = act.ms
        return NOTHING
      case 'time':
        this.#nowMs += act.ms
        return NOTHING
      case 'other.write':
        this.state = { ...this.state, value: written(act.value), expiresAtMs: Infinity }
        return NOTHING
      case 'other.delete':
        this.state = {
          ...this.state,
          ...(act.key === 'count' ? { value: undefined } : { permits: new Map() }),
        }
        return NOTHING
      case 'reservation.set':
        return this.#apply(reserve(this.state, act, this.#nowMs))
      case 'permits.renew': {
        const results = act.holds.map(
          ({ owner }) =>
            this.#apply(model.renew(this.state, { owner, ttlMs: act.ttlMs }, this.#moment)).reply,
        )
        return { reply: { results }, messages: [] }
      }
      default:
        // The table pairs operations and steps.
        return this.#apply(STEPS[act.op](this.state, act as never, this.#moment))
    }
  }

  #apply({ state, reply, wake }: Transition<unknown>): { reply: unknown; messages: readonly string[] } {
    this.state = state
    return { reply, messages: typeof wake === 'object' ? [`${CHANNEL} ${String(wake.payload)}`] : [] }
  }

  get #moment(): model.PermitClocks {
    return { nowMs: this.#nowMs, clientMs: this.#nowMs + this.#skewMs, serverMs: this.#nowMs }
  }

  #keys(): Readonly<Record<string, unknown>> {
    const { value, permits = new Map<string, number>(), tombstones, requests = [], reservation } = this.state
    const left = (untilMs: number) => (untilMs === ENDLESS ? 'endless' : untilMs - this.#nowMs)
    const tombs = [...tombstones].map(
      ([id, endMs]) => [`redisson_unlock_latch:{${NAME}}:${id}`, { value: '1', endMs }] as const,
    )
    const notes = [...requests].map(
      ([id, { note, endMs }]) => [`holdfast_request:{${NAME}}:${id}`, { value: note, endMs }] as const,
    )
    const reserved = (reservation === undefined ? [] : [reservation]).map(
      (each) =>
        [
          `holdfast_request:{${NAME}}:reservation`,
          { value: reservationText(each), endMs: each.endMs },
        ] as const,
    )
    const marks = [...tombs, ...notes, ...reserved].flatMap(([key, { value, endMs }]) => {
      const ttlMs = endMs - this.#nowMs
      return ttlMs > 0 ? [[key, { value, ttlMs }] as const] : []
    })
    const leases = Object.fromEntries([...permits].map(([id, untilMs]) => [id, left(untilMs)]))
    return Object.fromEntries<unknown>([
      ...marks,
      ...(value === undefined ? [] : [[NAME, { value: shown(value), ttlMs: -1 }] as const]),
      ...(permits.size === 0 ? [] : [[LEASES, { value: leases, ttlMs: -1 }] as const]),
    ])
  }
}

const NOTHING = { reply: null, messages: [] }

function written(value: string): KeyState['value'] {
  if (value === 'list') return { kind: 'foreign', hash: false }
  const whole = /^(0|-?[1-9]\d*)$/.test(value) && Number.isSafeInteger(Number(value))
  return whole ? { kind: 'count', count: Number(value) } : { kind: 'mutex', owner: value }
}

function shown(value: NonNullable<KeyState['value']>): string {
  if (value.kind === 'count') return String(value.count)
  return value.kind === 'mutex' ? value.owner : 'list'
}

function leasesOf(words: readonly string[], slackMs: number): Readonly<Record<string, unknown>> {
  const pairs = words.flatMap((id, i) => (i % 2 === 0 ? [[id, words[i + 1]] as const] : []))
  const left = (rest: string | undefined) => (rest === 'endless' ? rest : rounded(Number(rest), slackMs))
  return Object.fromEntries(pairs.map(([id, rest]) => [id, left(rest)]))
}

/** The whole grains, if what is left differs from them by no more than the slack. */
function rounded(ms: number, slackMs: number): number {
  // A client reads its clock before the server reads its own.
  const full = Math.ceil((ms - AHEAD_MS) / GRAIN_MS) * GRAIN_MS
  return full - ms <= slackMs ? full + 0 : ms
}

function comparable(reply: unknown, slackMs: number): unknown {
  if (typeof reply !== 'object' || reply === null) return null
  const { ttlMs, ...rest } = { ...(reply as { readonly ttlMs?: number }) }
  return ttlMs === undefined ? rest : { ...rest, ttlMs: rounded(ttlMs, slackMs) }
}
