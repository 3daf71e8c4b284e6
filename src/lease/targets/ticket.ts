/**
 * The ticket of a detached lease: `holdfast1.<payload>.<checksum>`, where the payload is base64url-encoded JSON.
 *
 * While the lock is detached, its owner ID is derived from the SHA-256 of the payload, which includes a random
 * nonce. An edited ticket therefore names an owner that holds nothing, and an owner ID from a log or an error
 * message cannot be turned into a ticket.
 */
import { createHash, randomUUID } from 'node:crypto'
import { describeValue } from '../../util/errors.ts'
import type { Target } from './target.ts'

/** What a ticket says about its lock. */
export interface TicketContents {
  /** The kind of store, such as `redis`. */
  readonly store: string
  readonly target: Target & { readonly type: 'lock' | 'fenced' }
  /** The TTL of the detached lock. */
  readonly leaseMs: number
}

/** A ticket's contents, and the owner ID that holds the lock until it is adopted. */
export interface Ticket extends TicketContents {
  readonly owner: string
}

const VERSION = '1'
const VERSION_PREFIX = /^holdfast(\d{1,9})\./
const PAYLOAD_AND_CHECKSUM = /^([\w-]+)\.([\da-f]{8})$/
/** Ends the owner ID of a detached lock. Redis format 1 allows a hex suffix after the owner's number. */
const DETACHED_SUFFIX = ':0:d'

/** Creates a unique ticket, and the owner ID that belongs to it. */
export function issueTicket({ store, target, leaseMs }: TicketContents): {
  readonly text: string
  readonly owner: string
} {
  const fields = [store, target.type, target.displayName, target.name, leaseMs, randomUUID()]
  const payload = Buffer.from(JSON.stringify(fields)).toString('base64url')
  const { owner, checksum } = digestOf(payload)
  return { text: `holdfast${VERSION}.${payload}.${checksum}`, owner }
}

/** Parses untrusted text. Messages never quote it, because it grants the lock. @throws TypeError */
export function parseTicket(text: unknown): Ticket {
  if (typeof text !== 'string')
    throw new TypeError(`ticket must be a string from lease.detach(), but is ${describeValue(text)}`)
  const [prefix, version] = VERSION_PREFIX.exec(text) ?? []
  if (prefix === undefined)
    throw new TypeError(`The ticket is not from lease.detach(): it does not start with 'holdfast${VERSION}.'`)
  if (version !== VERSION)
    throw new TypeError(
      `The ticket has version ${String(version)}, but this Holdfast reads only version ${VERSION}. Upgrade the process that adopts it`,
    )
  const [, payload = '', statedChecksum] = PAYLOAD_AND_CHECKSUM.exec(text.slice(prefix.length)) ?? []
  const { owner, checksum } = digestOf(payload)
  const contents = checksum === statedChecksum ? decode(payload) : undefined
  if (contents === undefined)
    throw new TypeError('The ticket is damaged: it was truncated or changed after lease.detach() returned it')
  return { ...contents, owner }
}

/** Whether an owner ID belongs to a ticket that has not been adopted. */
export function isDetachedOwner(owner: string): boolean {
  return owner.endsWith(DETACHED_SUFFIX)
}

/** Returns the kind of store without its client library, which may differ between the two processes. */
export function storeOf(engine: { readonly name: string }): string {
  return engine.name.replace(/ .*/, '')
}

function digestOf(payload: string): { readonly owner: string; readonly checksum: string } {
  const hex = createHash('sha256').update(payload).digest('hex')
  const uuid = hex.slice(0, 32).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
  return { owner: uuid + DETACHED_SUFFIX, checksum: hex.slice(-8) }
}

function decode(payload: string): TicketContents | undefined {
  let fields: unknown
  try {
    fields = JSON.parse(Buffer.from(payload, 'base64url').toString())
  } catch {
    return undefined
  }
  if (!Array.isArray(fields)) return undefined
  const [store, type, displayName, name, leaseMs] = fields as readonly unknown[]
  if (typeof store !== 'string' || typeof displayName !== 'string' || typeof name !== 'string')
    return undefined
  if (type !== 'lock' && type !== 'fenced') return undefined
  if (typeof leaseMs !== 'number' || !Number.isSafeInteger(leaseMs) || leaseMs < 1) return undefined
  return { store, target: { type, displayName, name }, leaseMs }
}
