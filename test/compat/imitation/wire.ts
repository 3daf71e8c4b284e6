/**
 * Helpers shared by the imitations of Redisson. This folder is written only from docs/design/protocol.md and
 * docs/design/redis.md. To remain an independent check, it must never use the library's scripts or key names.
 */
import type { Raw } from '../../support/raw.ts'
import type { Value } from '../../support/resp.ts'

/** The lease that Redisson uses if the caller specifies none. */
export const WATCHDOG_TIMEOUT_MS = 30_000
/** The TTL of an unlock latch. */
export const LATCH_TTL_MS = 16_000
/** The default wait time of a fair-lock waiter. */
export const FAIR_WAIT_MS = 300_000
/** The score of a permit without a lease. */
export const NO_LEASE = '922337203685477'

/** Returns `prefix:{name}`, or `prefix:name` if the name contains an opening brace. */
export function prefixed(prefix: string, name: string): string {
  return name.includes('{') ? `${prefix}:${name}` : `${prefix}:{${name}}`
}

/** Returns `{name}:suffix`, or `name:suffix` if the name contains an opening brace. */
export function suffixed(name: string, suffix: string): string {
  return name.includes('{') ? `${name}:${suffix}` : `{${name}}:${suffix}`
}

/** A Lua script with its keys and arguments. */
export interface ScriptCall {
  readonly script: string
  readonly keys: readonly string[]
  readonly args: readonly (string | number)[]
}

/** Runs a script with EVAL. Rejects with the server's error message. */
export function run(raw: Raw, { script, keys, args }: ScriptCall): Promise<Value> {
  return raw.command('EVAL', script, keys.length, ...keys, ...args)
}

/** Converts a reply to a number, or nil to undefined. */
export function maybeNumber(reply: Value): number | undefined {
  return reply === null ? undefined : Number(reply)
}

/** Converts an array reply to strings. */
export function texts(reply: Value): readonly string[] {
  return Array.isArray(reply) ? reply.map(String) : []
}
