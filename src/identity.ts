import { hostname } from 'node:os'
import { describe, refuseUnknown } from './options/option-checks.js'

/**
 * What a `Holdfast` publishes about its process. Every store keeps exactly these fields, so manually created
 * tables stay valid.
 */
export interface Identity {
  /** The UUID that prefixes its lock owners. */
  readonly client: string
  /** The machine's name: 1 to 255 characters. */
  readonly host: string
  /** The process id: from 0 to 2^31−1. */
  readonly pid: number
  /** The application's name, if set: 1 to 64 characters. */
  readonly name: string | undefined
  /** The application's version, if set: 1 to 64 characters. */
  readonly version: string | undefined
  /** When the `Holdfast` was created, in whole epoch milliseconds on its own clock. */
  readonly since: number
}

/** How this process identifies itself. */
export interface IdentityOptions {
  /** The application, e.g. `billing`. 1 to 64 characters. @defaultValue none */
  readonly name?: string | undefined
  /** Its version. 1 to 64 characters. @defaultValue none */
  readonly version?: string | undefined
  /** The machine. 1 to 255 characters. @defaultValue the system's host name */
  readonly host?: string | undefined
}

/** Maximum lengths in UTF-16 code units. Control characters are not allowed. */
export const IDENTITY_LENGTHS = { host: 255, name: 64, version: 64 } as const

/** The identity fields not specific to one `Holdfast`. */
export type ToldIdentity = Omit<Identity, 'client' | 'since'>

const KEYS: ReadonlySet<string> = new Set<keyof IdentityOptions>(['name', 'version', 'host'])
const CONTROL = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/u
const EVERY_CONTROL = new RegExp(CONTROL, 'gu')
/** The name of a single object is never longer. */
const MAX_WHOLE_NAME = 1_024
const ABBREVIATED_NAME = 200

/** Validates the `identity` option; returns undefined if disabled. @throws TypeError or RangeError */
export function identityOption(value: false | IdentityOptions | undefined): ToldIdentity | undefined {
  if (value === false) return undefined
  const options = value ?? {}
  refuseUnknown(options, KEYS, 'identity options')
  return {
    host: word(options.host, 'host') ?? ownHost(),
    pid: process.pid,
    name: word(options.name, 'name'),
    version: word(options.version, 'version'),
  }
}

/** Whether a value is valid for this identity field. */
export function isIdentityText(value: unknown, place: keyof typeof IDENTITY_LENGTHS): value is string {
  return (
    typeof value === 'string' &&
    value.length > 0 &&
    value.length <= IDENTITY_LENGTHS[place] &&
    !CONTROL.test(value)
  )
}

/** Replaces control characters in untrusted text, such as a lock's owner, so it is safe to print. */
export function asText(written: string): string {
  return written.replace(EVERY_CONTROL, '?')
}

/**
 * Sanitises only `name` within a message: text from a server or callback may contain legitimate line breaks.
 * Abbreviates the name of a large multi-lock or watch, which lists all its members.
 */
export function aboutName(message: string, name = ''): string {
  return message.split(name).join(asText(abbreviated(name)))
}

function abbreviated(name: string): string {
  if (name.length <= MAX_WHOLE_NAME) return name
  const head = name.slice(0, ABBREVIATED_NAME).replace(/[\uD800-\uDBFF]$/, '')
  return `${head}… (${String(name.length)} characters)`
}

/** Formats an identity, e.g. `billing@host-3, pid 412`. */
export function identityInWords({ name, host, pid }: Pick<Identity, 'name' | 'host' | 'pid'>): string {
  return `${name === undefined ? '' : `${name}@`}${host}, pid ${String(pid)}`
}

function word(value: string | undefined, place: keyof typeof IDENTITY_LENGTHS): string | undefined {
  if (value === undefined || isIdentityText(value, place)) return value
  const option = `identity.${place}`
  if (typeof value !== 'string') throw new TypeError(`${option} must be a string, but is ${describe(value)}`)
  const most = String(IDENTITY_LENGTHS[place])
  throw new RangeError(
    `${option} must have 1 to ${most} characters, none of them a control character, but is ${describe(value)}`,
  )
}

function ownHost(): string {
  const name = asText(hostname()).slice(0, IDENTITY_LENGTHS.host)
  return name === '' ? 'localhost' : name
}
