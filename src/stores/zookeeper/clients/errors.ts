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
  /** The request exceeds the server's size limit and was not sent, or the reply exceeds the client's. */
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
export interface ZooKeeperErrorDetails {
  /** `unknown`: it may have been carried out. @defaultValue `not-applied` */
  readonly outcome?: 'not-applied' | 'unknown'
  /** Which step of a `multi` failed, counted from 0. */
  readonly opIndex?: number | undefined
  readonly cause?: unknown
}

/** A request without a result. */
export class ZooKeeperError extends Error {
  override readonly name: string = 'ZooKeeperError'
  readonly code: ZooKeeperErrorCode
  /** Whether the request may have been carried out. Only a `ConnectionLoss`, or the end of the session, leaves that open. */
  readonly outcome: 'not-applied' | 'unknown'
  /** Which step of a `multi` failed, counted from 0; none of them was carried out. */
  readonly opIndex: number | undefined

  constructor(code: ZooKeeperErrorCode, message: string, details: ZooKeeperErrorDetails = {}) {
    const { outcome = 'not-applied', opIndex, cause } = details
    super(message, cause === undefined ? undefined : { cause })
    this.code = code
    this.outcome = outcome
    this.opIndex = opIndex
  }
}

/** Whether an error is a {@link ZooKeeperError} with one of these codes. */
export function hasCode<C extends ZooKeeperErrorCode>(
  error: unknown,
  ...codes: readonly C[]
): error is ZooKeeperError & { readonly code: C } {
  return error instanceof ZooKeeperError && codes.some((code) => code === error.code)
}

/** ZooKeeper's error numbers, each with its code and cause. */
const SERVER_ERRORS: Readonly<Record<number, readonly [ZooKeeperErrorCode, string]>> = {
  [-5]: ['Other', 'the server cannot decode the request (MarshallingError)'],
  [-6]: ['Unimplemented', 'the server does not support this request'],
  [-8]: ['BadArguments', 'the path or another argument is invalid'],
  [-101]: ['NoNode', 'the node or its parent does not exist'],
  [-102]: ['NoAuth', 'the ACL of the node or its parent does not allow this for the current user'],
  [-103]: ['BadVersion', 'another client has changed the node'],
  [-108]: ['NoChildrenForEphemerals', 'the parent is an ephemeral node'],
  [-110]: ['NodeExists', 'the node already exists'],
  [-111]: ['NotEmpty', 'the node has children'],
  [-112]: ['SessionExpired', 'the session has expired'],
  [-114]: ['InvalidACL', "the server rejects the ACL; acl 'creator' needs an authenticated user"],
  [-115]: ['AuthFailed', 'the server rejected the login; check the user and password'],
  [-119]: ['Other', 'the server is in read-only mode (NotReadOnly)'],
  [-120]: [
    'EphemeralOnLocalSession',
    'local sessions need localSessionsUpgradingEnabled=true on the servers',
  ],
  [-124]: ['AuthFailed', "the server requires a valid login; for SASL, set zookeeper.login to 'sasl'"],
  [-125]: ['QuotaExceeded', 'the hard quota of this path is reached; see listquota in zkCli.sh'],
  [-127]: ['ConnectionLoss', 'the server is overloaded and throttled the request (ThrottledOp)'],
}

/** Builds the error for a request that the server answered with this error number. */
export function serverError(number: number, description: string, opIndex?: number): ZooKeeperError {
  const [code, cause] = SERVER_ERRORS[number] ?? ['Other', 'see the server log']
  const name = code === 'Other' ? `error ${number}` : `${code} (${number})`
  return new ZooKeeperError(code, `ZooKeeper refused to ${description} with ${name}: ${cause}`, { opIndex })
}
