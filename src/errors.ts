import { errorToJson, isFromHoldfast } from './util/error-json.js'
import { withPrintableName, printable } from './identity.js'
import { isError } from './util/errors.js'

/**
 * The codes of all errors that Holdfast itself raises. Test them with {@link isHoldfastError}: two copies of a
 * package break `instanceof`.
 */
export type HoldfastErrorCode =
  | 'HOLDFAST_WAIT_TIMEOUT'
  | 'HOLDFAST_UNAVAILABLE'
  | 'HOLDFAST_LEASE_LOST'
  | 'HOLDFAST_NOT_HELD'
  | 'HOLDFAST_NOT_INITIALISED'
  | 'HOLDFAST_SELF_HELD'
  | 'HOLDFAST_UPGRADE'
  | 'HOLDFAST_WRONG_TYPE'
  | 'HOLDFAST_STALE_TOKEN'
  | 'HOLDFAST_QUORUM'
  | 'HOLDFAST_REPLICATION'
  | 'HOLDFAST_CLOSED'

/**
 * Base of all errors that Holdfast raises. Bad arguments are plain `TypeError` or `RangeError` instead.
 *
 * `JSON.stringify(error)` gives `name`, `code`, `message`, the error's own fields and its causes, but no stack.
 */
export abstract class HoldfastError extends Error {
  /** Says which kind of error this is. */
  abstract readonly code: HoldfastErrorCode
  /** The name of the lock, as the caller gave it; undefined where no single lock is meant. */
  readonly lock: string | undefined

  /** Made by Holdfast only. */
  constructor(message: string, lock: string | undefined, cause?: unknown) {
    super(withPrintableName(message, lock), cause === undefined ? undefined : { cause })
    this.lock = lock
  }

  /** The name of the class. */
  override get name(): string {
    return 'HoldfastError'
  }
}

// Not declared in the class: that would break the compilation of a subclass with its own `toJSON`, and of an
// object that implements an error's type.
Object.defineProperty(HoldfastError.prototype, 'toJSON', {
  value(this: HoldfastError): unknown {
    return errorToJson(this)
  },
  configurable: true,
  writable: true,
})

/** `waitTime` elapsed before the lock or permits became available, or the latch opened. */
export class WaitTimeoutError extends HoldfastError {
  readonly code = 'HOLDFAST_WAIT_TIMEOUT'
  /** The owner that was seen last, if one was seen. */
  readonly holder: string | undefined
  /** The TTL of that holder in milliseconds when it was seen; -1: the key had none. */
  readonly holderTtl: number | undefined

  /** Made by Holdfast only. */
  constructor(lock: string, waitTime: number, seen: SeenHolder | string | undefined) {
    const holder = typeof seen === 'object' ? seen : undefined
    const who = holder === undefined ? '' : ` by ${formatHolder(holder)}`
    const what = typeof seen === 'string' ? seen : `Lock '${lock}' is still held${who}`
    // Such a short wait was probably meant in seconds.
    const unit = waitTime > 0 && waitTime < 50 ? '; times are in milliseconds' : ''
    super(`${what} after waiting ${String(Math.ceil(waitTime))} ms${unit}`, lock)
    this.holder = holder?.holder
    this.holderTtl = holder?.ttlMs
  }
}

/** The last observed holder of a lock. */
export interface SeenHolder {
  /** The owner. */
  readonly holder: string
  /** Its TTL; -1: it has none. */
  readonly ttlMs: number
  /** The process, as far as it is known. */
  readonly who?: string | undefined
}

/** What is known about a command without a reply. */
export interface UnavailableWhy {
  /** Whether it may have been executed. */
  readonly outcome: 'unknown' | 'not-applied'
  /** The client's or server's own error. */
  readonly cause?: unknown
}

/** The store was unreachable or could not serve the request. `cause` is the client's or server's error. */
export class UnavailableError extends HoldfastError {
  readonly code = 'HOLDFAST_UNAVAILABLE'
  /**
   * `not-applied`: surely nothing was changed. `unknown`: the command may have been executed, or may be
   * later; Holdfast undoes it in the background.
   */
  readonly outcome: 'unknown' | 'not-applied'

  /** Made by Holdfast only. */
  constructor(message: string, lock: string | undefined, why: UnavailableWhy) {
    super(message, lock, why.cause)
    this.outcome = why.outcome
  }
}

/**
 * Why a lease ended without `release()`:
 * - `expired`: its time ran out.
 * - `stolen`: the lock was removed or has another owner.
 * - `max-hold`: it was held for `maxHold`.
 * - `closed`: the `Holdfast` was closed.
 * - `unknown`: not lost yet, but in doubt until the server confirms it, after a machine sleep, a clock change
 *   or a change to its permits.
 */
export type LossReason = 'expired' | 'stolen' | 'max-hold' | 'closed' | 'unknown'

/**
 * The lease is lost, or in doubt: somebody else may hold the lock by now. Also the reason of `lease.signal`,
 * when it is lost.
 */
export class LeaseLostError extends HoldfastError {
  readonly code = 'HOLDFAST_LEASE_LOST'
  /** Why the lease was lost. */
  readonly reason: LossReason
  /** What the callback of `using` returned, if it ended normally although the lease was lost. */
  readonly value: unknown

  /** Made by Holdfast only. `loss` is the reason, optionally with the lease time. */
  constructor(
    lock: string,
    loss: LossReason | { readonly reason: LossReason; readonly leaseMs: number | undefined },
    value?: unknown,
  ) {
    const { reason, leaseMs } = typeof loss === 'string' ? { reason: loss, leaseMs: undefined } : loss
    const hasLeaseTime = reason === 'expired' && leaseMs !== undefined
    const advice = reason === 'unknown' ? '' : '. Stop its work: another holder may be running'
    super(
      `The lease of '${lock}' is ${hasLeaseTime ? expiryText(leaseMs) : LOSS_TEXT[reason]}${advice}`,
      lock,
    )
    this.reason = reason
    this.value = value
  }
}

/** A loss reason and the lease time. */
export interface Loss {
  readonly reason: LossReason
  /** Undefined: the watchdog renewed it. */
  readonly leaseMs: number | undefined
}

function expiryText(leaseMs: number): string {
  // Such a short lease was probably meant in seconds.
  const unit = leaseMs < 1_000 ? '; times are in milliseconds' : ''
  return `lost: its time of ${String(leaseMs)} ms ran out before it was released${unit}`
}

const LOSS_TEXT: Readonly<Record<LossReason, string>> = {
  expired: 'lost: its time ran out before it was renewed or released',
  stolen: 'lost: the key was removed or belongs to somebody else',
  'max-hold': 'lost: it was held for the whole of maxHold',
  closed: 'lost: the Holdfast was closed',
  unknown:
    'in doubt until the server has confirmed it: the machine slept, its clock was set, or its permits are being changed',
}

/** A released lease was asserted, extended or entered, or a permit to be released is not held. */
export class NotHeldError extends HoldfastError {
  readonly code = 'HOLDFAST_NOT_HELD'

  /** Made by Holdfast only. */
  constructor(lock: string, what = `The lease of '${lock}' was released: to go on, acquire again`) {
    super(what, lock)
  }
}

/**
 * Nobody has set how many permits the semaphore has, so waiting for one would never end. Nothing was taken.
 */
export class NotInitialisedError extends HoldfastError {
  readonly code = 'HOLDFAST_NOT_INITIALISED'

  /** Made by Holdfast only. */
  constructor(lock: string) {
    super(
      `Semaphore '${lock}' has no number of permits: set it with trySet(), or give the option permits`,
      lock,
    )
  }
}

/** The caller's own scope holds the lock, so waiting would deadlock. */
export class SelfHeldError extends HoldfastError {
  readonly code = 'HOLDFAST_SELF_HELD'

  /** Made by Holdfast only. */
  constructor(lock: string, why: string) {
    super(`Lock '${lock}' is held by the caller's own scope: ${why}`, lock)
  }
}

/** The result from one member of a red lock. */
export interface MemberResult {
  /** The index in the list of members. */
  readonly member: number
  /**
   * `granted`: it agreed; `busy`: somebody else holds the lock there; `error`: it could not be asked, or did
   * not answer in time.
   */
  readonly outcome: 'granted' | 'busy' | 'error'
  /** Who holds the lock there, when it is busy. */
  readonly holder?: string | undefined
  /** Why it did not answer. */
  readonly error?: unknown
}

/** Too few members of a red lock were reachable. Any that were acquired are released or lost. */
export class QuorumError extends HoldfastError {
  readonly code = 'HOLDFAST_QUORUM'
  /** Each member's result; `member` is its index in the list of members. */
  readonly members: readonly MemberResult[]

  /** Made by Holdfast only. */
  constructor(lock: string, quorum: number, members: readonly MemberResult[]) {
    const failed = members.filter((result) => result.outcome === 'error')
    const failures = failed.map(({ member, error }) => `member ${String(member)}: ${messageOf(error)}`)
    super(
      `Lock '${lock}' needs ${String(quorum)} of its members, but too few answered (${failures.join('; ')})`,
      lock,
      failed[0]?.error,
    )
    this.members = members
  }
}

function messageOf(error: unknown): string {
  return isError(error) ? error.message : String(error)
}

const REPLICATION_ADVICE = 'Check the replicas, or require fewer with the replication option'

/** Too few replicas acknowledged a grant, so the grant is undone. */
export class ReplicationError extends HoldfastError {
  readonly code = 'HOLDFAST_REPLICATION'
  /** How many replicas confirmed the last attempt in time. */
  readonly acks: number
  /** How many were required. */
  readonly wanted: number

  /** Made by Holdfast only. */
  constructor(
    lock: string,
    { acks, wanted }: { readonly acks: number; readonly wanted: number },
    cause?: unknown,
  ) {
    const counts = `only ${String(acks)} of ${String(wanted)} wanted replicas`
    super(
      `'${lock}' was granted, but ${counts} confirmed it in time; it was given back. ${REPLICATION_ADVICE}`,
      lock,
      cause,
    )
    this.acks = acks
    this.wanted = wanted
  }
}

/**
 * The caller asked for the write lock inside its own read. It would deadlock with itself, or with another
 * upgrading reader. Nothing was sent.
 */
export class UpgradeError extends HoldfastError {
  readonly code = 'HOLDFAST_UPGRADE'

  /** Made by Holdfast only. */
  constructor(lock: string) {
    super(
      `Lock '${lock}' is held for reading by the caller's own scope, and cannot be taken for writing inside of it: ` +
        'take the write lock first, or end the read',
      lock,
    )
  }
}

/** The lock's key holds another type of value, or unrelated data. It was not touched. */
export class WrongTypeError extends HoldfastError {
  readonly code = 'HOLDFAST_WRONG_TYPE'
  /** The Redis key, or the stored name on other stores. */
  readonly key: string

  /** Made by Holdfast only. */
  constructor(lock: string, key: string, expected: string | Readonly<Record<'found', string>>) {
    super(
      typeof expected === 'string'
        ? `Key '${printable(key)}' does not hold ${expected}, but other data; it was not touched. Choose another name, or a keyPrefix`
        : `${printable(expected.found)}; it was not touched. All programs must use a name for the same type of object`,
      lock,
    )
    this.key = key
  }
}

/**
 * A guarded store has seen a higher fencing token, so the caller's lease is stale even if it appears held.
 * Nothing was changed.
 */
export class StaleTokenError extends HoldfastError {
  readonly code = 'HOLDFAST_STALE_TOKEN'
  /** What was to be read or written. */
  readonly resource: string
  /** The token that was refused. */
  readonly token: number
  /** The highest token that the store has seen. */
  readonly floor: number

  /** Made by Holdfast only. */
  constructor(resource: string, token: number, floor: number) {
    super(
      `The token ${String(token)} is stale: '${printable(resource)}' has seen ${String(floor)}. Stop, since a newer holder has taken over. ` +
        `If every new token is refused, the lock's server has lost its data: call raiseToken(${String(floor)}) on the fenced lock`,
      undefined,
    )
    this.resource = resource
    this.token = token
    this.floor = floor
  }
}

/** The `Holdfast` was closed before or during the call. */
export class ClosedError extends HoldfastError {
  readonly code = 'HOLDFAST_CLOSED'

  /** Made by Holdfast only. `waiting`: the call was under way. */
  constructor(lock?: string, waiting = false) {
    const whileWaiting =
      'This Holdfast was closed while the call was still waiting: if that was not intended, an await is missing'
    super(waiting ? whileWaiting : 'This Holdfast is closed: create a new instance to continue', lock)
  }
}

/** The union of all error classes, discriminated by `code`. Later versions may add members. */
export type AnyHoldfastError =
  | WaitTimeoutError
  | UnavailableError
  | LeaseLostError
  | NotHeldError
  | NotInitialisedError
  | SelfHeldError
  | QuorumError
  | ReplicationError
  | UpgradeError
  | WrongTypeError
  | StaleTokenError
  | ClosedError

/**
 * Checks whether a value is a Holdfast error, and narrows it to the class that has `code`. Without `code`, it
 * narrows to {@link AnyHoldfastError}. Unlike `instanceof`, it also recognises errors from another copy of the
 * package.
 *
 * @example
 * ```ts
 * try {
 *   await holdfast.lock('report').using({ waitTime: 5_000 }, buildReport)
 * } catch (error) {
 *   if (!isHoldfastError(error, 'HOLDFAST_WAIT_TIMEOUT')) throw error
 *   console.log('Still held by', error.holder)
 * }
 * ```
 */
export function isHoldfastError<Code extends HoldfastErrorCode = HoldfastErrorCode>(
  error: unknown,
  code?: Code,
): error is Extract<AnyHoldfastError, Record<'code', Code>> {
  return isFromHoldfast(error) && (code === undefined || error.code === code)
}

/** Error names come from these keys, because bundlers minify class names. */
const ERROR_CLASSES = {
  WaitTimeoutError,
  UnavailableError,
  LeaseLostError,
  NotHeldError,
  NotInitialisedError,
  SelfHeldError,
  QuorumError,
  ReplicationError,
  UpgradeError,
  WrongTypeError,
  StaleTokenError,
  ClosedError,
}
for (const [name, { prototype }] of Object.entries(ERROR_CLASSES))
  Object.defineProperty(prototype, 'name', { value: name, configurable: true, writable: true })

function formatHolder({ holder, ttlMs, who }: SeenHolder): string {
  const ttl = ttlMs < 0 ? 'no TTL' : `TTL ${String(ttlMs)} ms`
  const owner = printable(holder)
  return who === undefined ? `${owner} (${ttl})` : `${who} (owner ${owner}, ${ttl})`
}
