import { hostname } from 'node:os'
import { abbreviate } from './util/abbreviate.ts'
import { describeValue } from './util/errors.ts'
import { assertString, rejectUnknownKeys } from './options/option-checks.ts'

/**
 * The details that a `Holdfast` publishes about its process, so that other processes can see who holds a
 * lock. The set of fields is fixed and the same on every store, so a manually created table stays valid.
 */
export interface Identity {
  /** The UUID of the `Holdfast` instance. The owner ids of its locks start with it. */
  readonly client: string
  /** The machine's name: 1 to 255 characters. */
  readonly host: string
  /** The process id: from 0 to 2^31−1. */
  readonly pid: number
  /** The application's name, if set: 1 to 64 characters. */
  readonly name: string | undefined
  /** The application's version, if set: 1 to 64 characters. */
  readonly version: string | undefined
  /**
   * The time at which the `Holdfast` was created, in milliseconds since the epoch, by its own machine's
   * clock.
   */
  readonly since: number
}

/** The process details that a `Holdfast` publishes, so that other processes can see who holds a lock. */
export interface IdentityOptions {
  /** The application's name, e.g. `billing`: 1 to 64 characters. @defaultValue none */
  readonly name?: string | undefined
  /** The application's version: 1 to 64 characters. @defaultValue none */
  readonly version?: string | undefined
  /** The machine's name: 1 to 255 characters. @defaultValue the system's host name */
  readonly host?: string | undefined
}

/** The maximum length of each text field of an identity, in UTF-16 code units. */
export const MAX_IDENTITY_LENGTHS = { host: 255, name: 64, version: 64 } as const

/** The identity fields that describe the process rather than one `Holdfast` instance. */
export type ProcessIdentity = Omit<Identity, 'client' | 'since'>

const IDENTITY_OPTION_KEYS: ReadonlySet<string> = new Set<keyof IdentityOptions>(['name', 'version', 'host'])
const CONTROL_CHAR = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/u
const ALL_CONTROL_CHARS = new RegExp(CONTROL_CHAR, 'gu')

/** Validates the `identity` option; returns undefined if disabled. @throws TypeError or RangeError */
export function resolveIdentity(value: false | IdentityOptions | undefined): ProcessIdentity | undefined {
  if (value === false) return undefined
  const options = value ?? {}
  rejectUnknownKeys(options, IDENTITY_OPTION_KEYS, 'identity options')
  return {
    host: checkIdentityField(options.host, 'host') ?? localHostName(),
    pid: process.pid,
    name: checkIdentityField(options.name, 'name'),
    version: checkIdentityField(options.version, 'version'),
  }
}

/** Whether a value is valid for this identity field. */
export function isValidIdentityField(
  value: unknown,
  field: keyof typeof MAX_IDENTITY_LENGTHS,
): value is string {
  return (
    typeof value === 'string' &&
    value.length > 0 &&
    value.length <= MAX_IDENTITY_LENGTHS[field] &&
    !CONTROL_CHAR.test(value)
  )
}

/** Replaces control characters in untrusted text, such as a lock's owner, so it is safe to print. */
export function printable(text: string): string {
  return text.replace(ALL_CONTROL_CHARS, '?')
}

/**
 * Returns the message with each occurrence of `name` made safe to print, and abbreviated if it is very long.
 * The rest is unchanged, because text from a server or callback may contain legitimate line breaks.
 */
export function withPrintableName(message: string, name = ''): string {
  return message.split(name).join(printable(abbreviate(name)))
}

/** Formats an identity, e.g. `billing@host-3, pid 412`. */
export function formatIdentity({ name, host, pid }: Pick<Identity, 'name' | 'host' | 'pid'>): string {
  return `${name === undefined ? '' : `${name}@`}${host}, pid ${String(pid)}`
}

function checkIdentityField(
  value: string | undefined,
  field: keyof typeof MAX_IDENTITY_LENGTHS,
): string | undefined {
  if (value === undefined || isValidIdentityField(value, field)) return value
  const optionName = `identity.${field}`
  assertString(value, optionName)
  const maxLength = String(MAX_IDENTITY_LENGTHS[field])
  throw new RangeError(
    `${optionName} must have 1 to ${maxLength} characters, none of them a control character, but is ${describeValue(value)}`,
  )
}

function localHostName(): string {
  const name = printable(hostname()).slice(0, MAX_IDENTITY_LENGTHS.host)
  return name === '' ? 'localhost' : name
}
