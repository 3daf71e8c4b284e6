/**
 * The reasons why a request fails. `NoNode`, `NodeExists`, `BadVersion` and `NotEmpty` also occur during
 * normal locking.
 */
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
  /** The path has reached its quota of nodes or bytes. */
  | 'QuotaExceeded'
  /** The server does not support the request. Container nodes, for example, need 3.5.1. */
  | 'Unimplemented'
  /** The request exceeds the server's size limit and was not sent, or the reply exceeds the client's. */
  | 'TooLarge'
  /** The session has expired. The servers delete all its ephemeral nodes. */
  | 'SessionExpired'
  /** There was no connection, it was lost before the reply, or the server throttled the request. */
  | 'ConnectionLoss'
  /** `close()` was called. */
  | 'Closed'
  /** Any other server error. The message contains its number. */
  | 'Other'

/** The optional fields of a {@link ZooKeeperError}. */
export interface ZooKeeperErrorDetails {
  /** `unknown` if the server may have executed the request. @defaultValue `not-applied` */
  readonly outcome?: 'not-applied' | 'unknown'
  /** The zero-based index of the operation that failed a `multi`. */
  readonly opIndex?: number | undefined
  readonly cause?: unknown
}

/** A request was rejected by the server, or failed on its way there or back. */
export class ZooKeeperError extends Error {
  override readonly name: string = 'ZooKeeperError'
  readonly code: ZooKeeperErrorCode
  /**
   * `unknown` if the server may have executed the request, which happens only when the connection is lost
   * during a write.
   */
  readonly outcome: 'not-applied' | 'unknown'
  /** The zero-based index of the operation that failed a `multi`. No operation of that `multi` was applied. */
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
export function serverError(errorNumber: number, description: string, opIndex?: number): ZooKeeperError {
  const [code, cause] = SERVER_ERRORS[errorNumber] ?? ['Other', 'see the server log']
  const name = code === 'Other' ? `error ${errorNumber}` : `${code} (${errorNumber})`
  return new ZooKeeperError(code, `ZooKeeper refused to ${description} with ${name}: ${cause}`, { opIndex })
}
