/**
 * Rewrites Redis commands so that they use virtual time. Every TTL becomes an absolute expiry time. Virtual time lies
 * far in the future, so Redis itself never expires a key: the simulator deletes it when it is due.
 */
import { createHash } from 'node:crypto'
import { encode, parse, type Frame } from '../../support/resp.ts'

/** What a command did that the simulator must follow up. */
export interface Effects {
  /** Whether a message was published. In a cluster, it can reach the subscribers of other nodes. */
  published: boolean
  /** Whether a subscriber of this server may have received it. */
  received: boolean
  readonly expiries: [key: string, atMs: number][]
}

export interface Translation {
  readonly bytes: Buffer
  /** Returns the reply that the original command would have had. */
  readonly restoreReply: (reply: Frame, effects: Effects) => Buffer
}

/** Takes the time from an extra argument, and records the {@link Effects}. It is one line, to keep line numbers. */
const PRELUDE = `
  local now, effects = tonumber(table.remove(ARGV)), {0}
  local function expiry(key, ttl)
    local at = string.format('%.0f', now + ttl)
    table.insert(effects, key) table.insert(effects, at)
    return at
  end
  local function isTtl(ms) return ms and ms > 0 and ms % 1 == 0 and ms < 2 ^ 62 end
  local function virtual(call) return function(name, key, ...)
    name = string.lower(name)
    if name == 'time' then
      local real = call(name)
      if real.err then return real end
      return {string.format('%.0f', math.floor(now / 1000)), tostring(now % 1000 * 1000)}
    elseif name == 'pttl' then
      local at = call('pexpiretime', key)
      return at < 0 and at or at - now
    elseif name == 'pexpire' and isTtl(tonumber((...))) then
      return call('pexpireat', key, expiry(key, tonumber((...))), select(2, ...))
    elseif name == 'set' then
      local args = {...}
      for i = 2, #args do
        if string.lower(args[i]) == 'px' and isTtl(tonumber(args[i + 1])) then
          args[i], args[i + 1] = 'pxat', expiry(key, tonumber(args[i + 1]))
        end
      end
      return call(name, key, unpack(args))
    end
    local reply = call(name, key, ...)
    if name == 'publish' or name == 'spublish' then effects[1] = math.max(effects[1], reply == 0 and 1 or 2) end
    return reply
  end end
  local redis = setmetatable({call = virtual(redis.call), pcall = virtual(redis.pcall)}, {__index = redis})
`.replace(/\s+/g, ' ')

/** The digest of each rewritten script, by the digest of its original. */
const digests = new Map<string, string>()

function sha1(text: string): string {
  return createHash('sha1').update(text).digest('hex')
}

function rewriteScript(source: string): string {
  const rewritten = `${PRELUDE} local function script() ${source}\nend return {effects, script() or false}`
  digests.set(sha1(source), sha1(rewritten))
  return rewritten
}

function restoreScriptReply({ bytes, value }: Frame, effects: Effects): Buffer {
  if (!Array.isArray(value)) return bytes
  const [messageState, ...expiries] = value[0] as (number | string)[]
  effects.published ||= messageState !== 0
  effects.received ||= messageState === 2
  for (let i = 0; i < expiries.length; i += 2)
    effects.expiries.push([String(expiries[i]), Number(expiries[i + 1])])
  return bytes.subarray(parse(bytes, '*2\r\n'.length)?.end)
}

/** The milliseconds in the unit of each command or option that takes or returns a TTL. */
const UNIT_MS: Readonly<Record<string, number>> = {
  PEXPIRE: 1,
  PTTL: 1,
  PX: 1,
  EXPIRE: 1e3,
  TTL: 1e3,
  EX: 1e3,
}

const SUBSTITUTES: Readonly<Record<string, string>> = { pexpire: 'pexpireat', pttl: 'pexpiretime' }

/** Extends an ACL rule for a command to the command that is sent instead. */
function withSubstitute(rule: string): string[] {
  const substitute = /^[+-]/.test(rule) ? SUBSTITUTES[rule.slice(1).toLowerCase()] : undefined
  return substitute === undefined ? [rule] : [rule, rule.charAt(0) + substitute]
}

/** Returns the command to send instead of `request` at the wall time `nowMs`. */
export function translate(request: Frame, nowMs: number): Translation {
  const [first = '', ...args] = (request.value as unknown[]).map(String)
  const name = first.toUpperCase()
  const [key = '', ...rest] = args
  const sendInstead = (command: readonly (string | number)[], restoreReply: Translation['restoreReply']) => ({
    bytes: encode(command.map(String)),
    restoreReply,
  })
  const withExpiry = (atMs: number, command: readonly (string | number)[]) =>
    sendInstead(command, ({ bytes }, { expiries }) => {
      expiries.push([key, atMs])
      return bytes
    })

  if (name === 'EVAL') return sendInstead([name, rewriteScript(key), ...rest, nowMs], restoreScriptReply)
  if (name === 'EVALSHA')
    return sendInstead([name, digests.get(key) ?? key, ...rest, nowMs], restoreScriptReply)
  if (name === 'SCRIPT' && key.toUpperCase() === 'LOAD') {
    const [source = ''] = rest
    return sendInstead([name, key, rewriteScript(source)], () => Buffer.from(`$40\r\n${sha1(source)}\r\n`))
  }
  if (name === 'CLIENT' && key.toUpperCase() === 'PAUSE')
    return sendInstead([name, 'UNPAUSE'], ({ bytes }) => bytes)
  if (name === 'ACL' && key.toUpperCase() === 'SETUSER')
    return sendInstead([name, key, ...rest.flatMap(withSubstitute)], ({ bytes }) => bytes)
  if (name === 'TIME')
    return sendInstead([name], () => encode([String(Math.floor(nowMs / 1e3)), String((nowMs % 1e3) * 1e3)]))
  const unitMs = UNIT_MS[name] ?? 1
  if (name === 'PTTL' || name === 'TTL')
    return sendInstead(['PEXPIRETIME', key], ({ bytes, value }) =>
      typeof value === 'number' && value >= 0
        ? Buffer.from(`:${Math.round((value - nowMs) / unitMs)}\r\n`)
        : bytes,
    )
  if ((name === 'PEXPIRE' || name === 'EXPIRE') && Number(rest[0]) > 0) {
    const atMs = nowMs + Number(rest[0]) * unitMs
    return withExpiry(atMs, ['PEXPIREAT', key, atMs, ...rest.slice(1)])
  }
  const ttlIndex = name === 'SET' ? args.findIndex((arg, i) => i > 1 && /^(px|ex)$/i.test(arg)) : -1
  if (ttlIndex !== -1) {
    const atMs = nowMs + Number(args[ttlIndex + 1]) * (UNIT_MS[String(args[ttlIndex]).toUpperCase()] ?? 1)
    return withExpiry(atMs, [name, ...args.slice(0, ttlIndex), 'PXAT', atMs, ...args.slice(ttlIndex + 2)])
  }
  return {
    bytes: request.bytes,
    restoreReply: ({ bytes }, effects) => {
      if (name.endsWith('PUBLISH') || name === 'EXEC') effects.published = effects.received = true
      return bytes
    },
  }
}
