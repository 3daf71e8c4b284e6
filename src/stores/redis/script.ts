/**
 * What the generated `scripts.ts` is made of: the type of a script with its encoding and decoding, and
 * the few functions that read replies. A reply that no header declares is a bug and throws.
 */
import { createHash } from 'node:crypto'
import type { RawReply, Script } from './clients/adapter.js'

/** The text of a script, with the digest that servers know it by: worked out when it is first sent, since a program needs few of all. */
export class LuaScript implements Script {
  readonly name: string
  readonly source: string
  #sha: string | undefined

  constructor(name: string, source: string) {
    this.name = name
    this.source = source
  }

  get sha(): string {
    this.#sha ??= createHash('sha1').update(this.source).digest('hex')
    return this.#sha
  }
}

/** The arguments of one run as they go to the server: the keys (the first decides the slot), then the rest. */
export interface EncodedArguments {
  readonly keys: readonly string[]
  readonly args: readonly string[]
}

/** A script that does what another one does for many calls, and answers with a list of the replies; null: that call failed. */
export interface BatchScript {
  readonly script: Script
  /** How many calls one command is made of, so that the server is not kept from others for long. */
  readonly maxCalls: number
}

/** A script with its arguments `A` and its outcomes `R`. */
export interface ScriptDefinition<A, R> {
  readonly script: Script
  /** For calls of one turn of the event loop; none: each goes by itself. */
  readonly batch?: BatchScript
  readonly encode: (args: A) => EncodedArguments
  /** Throws an `Error` that names script and reply when the reply is none of the declared ones. */
  readonly decode: (reply: RawReply) => R
}

const routedScripts = new Map<Script, Script>()

/** Returns the script with an extra first key, which it ignores. Proxies route a script by its first key. */
export function withRoutingKey<A, R>(
  key: string,
  { script, encode, decode }: ScriptDefinition<A, R>,
): ScriptDefinition<A, R> {
  const routed =
    routedScripts.get(script) ?? new LuaScript(script.name, `local KEYS = {unpack(KEYS, 2)} ${script.source}`)
  routedScripts.set(script, routed)
  const encodeRouted = (values: A): EncodedArguments => {
    const { keys, args } = encode(values)
    return { keys: [key, ...keys], args }
  }
  return { script: routed, encode: encodeRouted, decode }
}

/** Whether the reply is a list that begins with this status and has exactly this many elements. */
export function hasStatus(reply: RawReply, status: number, length: number): reply is readonly RawReply[] {
  return isList(reply) && reply[0] === status && reply.length === length
}

/** Whether the reply is a list that begins with this status and has at least this many elements. */
export function hasVariadicStatus(
  reply: RawReply,
  status: number,
  minLength: number,
): reply is readonly RawReply[] {
  return isList(reply) && reply[0] === status && reply.length >= minLength
}

/** The integer at `index` of a list. */
export function integerAt(script: string, reply: readonly RawReply[], index: number): number {
  const value = reply[index]
  if (typeof value !== 'number') throw unexpectedReply(script, reply)
  return value
}

/** The string at `index` of a list. */
export function stringAt(script: string, reply: readonly RawReply[], index: number): string {
  const value = reply[index]
  if (typeof value !== 'string') throw unexpectedReply(script, reply)
  return value
}

/** The integers of a list from `start` on. */
export function integersFrom(script: string, reply: RawReply, start: number): readonly number[] {
  if (!isList(reply)) throw unexpectedReply(script, reply)
  const values: number[] = []
  for (let index = start; index < reply.length; index += 1) values.push(integerAt(script, reply, index))
  return values
}

/** The strings of a list from `start` on. */
export function stringsFrom(script: string, reply: RawReply, start: number): readonly string[] {
  if (!isList(reply)) throw unexpectedReply(script, reply)
  const values: string[] = []
  for (let index = start; index < reply.length; index += 1) values.push(stringAt(script, reply, index))
  return values
}

/** The error for a reply that the script's header does not declare. */
export function unexpectedReply(script: string, reply: RawReply): Error {
  return new Error(`The script ${script} gave a reply that it does not declare: ${JSON.stringify(reply)}`)
}

function isList(reply: RawReply): reply is readonly RawReply[] {
  return typeof reply === 'object' && reply !== null
}
