/** The operation that identifies a server, used to check that the members of a quorum are independent. */

/** Identifies the server and the data set that store a name. */
export interface ServerIdentify {
  readonly op: 'server.identify'
  /** A lock name. In a cluster, it selects which node to identify: the node that stores this lock. */
  readonly name: string
}

/**
 * The reply to `server.identify`. Two servers are not independent if they have the same `runId` or the same
 * `dataId`.
 */
export interface ServerIdentifyReply {
  /** Identifies the server process, and changes when it restarts. */
  readonly runId: string
  /** Identifies the data: a primary and its replicas have the same id. */
  readonly dataId: string
}

/** The operations on the server. */
export type ServerOperation = ServerIdentify

/** The reply to each {@link ServerOperation}. */
export interface ServerReplies {
  'server.identify': ServerIdentifyReply
}
