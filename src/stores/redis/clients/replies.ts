import type { RawReply } from './adapter.ts'

/**
 * Converts a reply from any client into a {@link RawReply}. Integers must arrive as numbers or bigints; for a
 * client that returns them as strings, use {@link normaliseStringNumbers}.
 */
export function normalise(reply: unknown): RawReply {
  if (isPrimitive(reply)) return reply
  if (Array.isArray(reply)) return normaliseList(reply)
  return normaliseNonPrimitive(reply)
}

/**
 * Like {@link normalise}, for an ioredis client with the `stringNumbers` option, which returns integers as
 * strings. The reply must have been requested with Buffers for text, so that every JavaScript string in it
 * can be converted to a number.
 */
export function normaliseStringNumbers(reply: unknown): RawReply {
  if (typeof reply === 'string') return Number(reply)
  if (Array.isArray(reply)) return reply.map(normaliseStringNumbers)
  return normalise(reply)
}

/** Like {@link normalise}, for valkey-glide, which returns a map as a list of `{ key, value }` records. */
export function normaliseGlideReply(reply: unknown): RawReply {
  if (!Array.isArray(reply)) return normalise(reply)
  const list: readonly unknown[] = reply
  return (list.every(isRecord) ? list.flatMap(({ key, value }) => [key, value]) : list).map(
    normaliseGlideReply,
  )
}

function isRecord(item: unknown): item is { readonly key: unknown; readonly value: unknown } {
  return typeof item === 'object' && item !== null && 'key' in item && 'value' in item
}

/** Returns the value from a CONFIG GET reply, or undefined if the server has no such setting. */
export function parseConfigValue(reply: RawReply): string | undefined {
  const value = Array.isArray(reply) ? (reply as readonly RawReply[])[1] : undefined
  return typeof value === 'string' ? value : undefined
}

/** Parses the `name:value` lines of a reply to INFO or a similar command. */
export function parseInfoFields(reply: RawReply): ReadonlyMap<string, string> {
  const fields = String(reply).matchAll(/^([^#:\r\n]+):([^\r\n]*)/gm)
  return new Map([...fields].map(([, name = '', text = '']) => [name, text]))
}

function isPrimitive(reply: unknown): reply is null | number | string {
  return typeof reply === 'number' || typeof reply === 'string' || reply === null
}

function normaliseList(list: readonly unknown[]): readonly RawReply[] {
  return list.every(isPrimitive) ? list : list.map(normalise)
}

function normaliseNonPrimitive(reply: unknown): RawReply {
  if (reply === undefined) return null
  if (typeof reply === 'bigint') return Number(reply)
  if (typeof reply === 'boolean') return reply ? 1 : 0
  if (Buffer.isBuffer(reply) || reply instanceof String) return reply.toString()
  if (reply instanceof Error) throw reply
  if (reply instanceof Map) return normaliseList([...reply].flat())
  if (reply instanceof Set) return normaliseList([...reply])
  if (typeof reply === 'object') return normaliseList(Object.entries(reply as object).flat())
  throw new TypeError(`The Redis client returned a reply of unexpected type ${typeof reply}`)
}

/** Splits `host:port` in the form that servers announce, where an IPv6 address has no brackets. */
export function hostAndPort(address: string): { readonly host: string; readonly port: number } {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) }
}
