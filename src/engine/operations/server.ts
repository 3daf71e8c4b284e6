/** The server itself. */

/** Asks which server, and which data, stand behind a name. */
export interface ServerIdentify {
  readonly op: 'server.identify'
  /** Decides which node of a cluster is asked. */
  readonly name: string
}

/** What a server answers; equal ids mean that two servers are not independent. */
export interface ServerIdentifyReply {
  /** Identifies this run of the server. */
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
