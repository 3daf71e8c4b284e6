/** What a server, or the way to it, answered instead of a result. The first ones are part of the steps of every recipe. */
export type ZooKeeperErrorCode =
  | 'NoNode'
  | 'NodeExists'
  | 'BadVersion'
  | 'NotEmpty'
  /** The parent is ephemeral, and cannot have children. */
  | 'NoChildrenForEphemerals'
  | 'EphemeralOnLocalSession'
  | 'NoAuth'
  | 'AuthFailed'
  | 'InvalidACL'
  | 'BadArguments'
  /** An operator allows no more nodes or data here. */
  | 'QuotaExceeded'
  /** The server does not know the kind of request, as one before 3.5.1 does not know containers. */
  | 'Unimplemented'
  /** The request, or what the server would have to answer, is larger than it takes: nothing was sent. */
  | 'TooLarge'
  /** The session is over, and all its ephemeral nodes are or will be gone. */
  | 'SessionExpired'
  /** There is no connection now, it was lost before the answer, or the server was too busy to take the request. */
  | 'ConnectionLoss'
  /** `close()` was called. */
  | 'Closed'
  /** Any other error; the message has its number. */
  | 'Other'

/** What is known about a request without a result. */
export interface ZooKeeperTrouble {
  /** `unknown`: it may have been carried out. @defaultValue `not-applied` */
  readonly outcome?: 'not-applied' | 'unknown'
  /** Which step of a `multi` failed, counted from 0. */
  readonly step?: number | undefined
  readonly cause?: unknown
}

/** A request without a result. */
export class ZooKeeperError extends Error {
  override readonly name: string = 'ZooKeeperError'
  readonly code: ZooKeeperErrorCode
  /** Whether the request may have been carried out. Only a `ConnectionLoss`, or the end of the session, leaves that open. */
  readonly outcome: 'not-applied' | 'unknown'
  /** Which step of a `multi` failed, counted from 0; none of them was carried out. */
  readonly step: number | undefined

  constructor(code: ZooKeeperErrorCode, message: string, trouble: ZooKeeperTrouble = {}) {
    const { outcome = 'not-applied', step, cause } = trouble
    super(message, cause === undefined ? undefined : { cause })
    this.code = code
    this.outcome = outcome
    this.step = step
  }
}

/** The numbers by which servers tell of errors. All others are `Other`. */
const CODES: Readonly<Record<number, ZooKeeperErrorCode>> = {
  [-6]: 'Unimplemented',
  [-8]: 'BadArguments',
  [-101]: 'NoNode',
  [-102]: 'NoAuth',
  [-103]: 'BadVersion',
  [-108]: 'NoChildrenForEphemerals',
  [-110]: 'NodeExists',
  [-111]: 'NotEmpty',
  [-112]: 'SessionExpired',
  [-114]: 'InvalidACL',
  [-115]: 'AuthFailed',
  [-120]: 'EphemeralOnLocalSession',
  // The server wants a login by SASL, and has closed the session.
  [-124]: 'AuthFailed',
  [-125]: 'QuotaExceeded',
  [-127]: 'ConnectionLoss',
}

/** The error for a request to which a server has answered with this number. */
export function errorOfCode(number: number, what: string, step?: number): ZooKeeperError {
  const code = CODES[number] ?? 'Other'
  return new ZooKeeperError(code, `ZooKeeper answered ${code} (${number}) to: ${what}`, { step })
}
