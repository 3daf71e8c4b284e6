/**
 * The client port: the narrow waist between the Redis engine and the client library a user brings.
 *
 * An adapter (one file per client library) implements {@link ClientAdapter}; nothing above this folder
 * knows which library is in use. A new method needs a reason.
 */
import type { Delivery } from '../../../engine/delivery.js'
import type { HarmfulClientSetting } from '../../../engine/facts.js'
import type { SubscriberEvents, SubscriberAdapter } from '../../../engine/subscriptions/subscriber-adapter.js'

export type { Delivery } from '../../../engine/delivery.js'
export type { HarmfulClientSetting as ClientSetting } from '../../../engine/facts.js'
export type {
  ChannelKind,
  SubscriberEvents,
  SubscriberAdapter as SubscriberPort,
} from '../../../engine/subscriptions/subscriber-adapter.js'

/** A Lua script as it is sent: by its digest, and by its text where the server does not know the digest. */
export interface Script {
  /** For messages and events, e.g. `lock/acquire`. */
  readonly name: string
  readonly source: string
  /** SHA-1 of `source`, lower-case hex. */
  readonly sha: string
}

/** One run of a script. The first key decides the slot; there is always at least one. */
export interface ScriptCall {
  readonly script: Script
  readonly keys: readonly string[]
  readonly args: readonly string[]
}

/**
 * A reply in one form for all clients: integers are numbers, bulk and simple strings are strings (UTF-8),
 * whatever the client's own settings (RESP3, Buffers, bigints, integers as strings) make of them.
 */
export type RawReply = null | number | string | readonly RawReply[]

/**
 * Turns a reply or a {@link AdapterError} into the engine's result. The port calls these functions itself, because each
 * further promise between client and caller would be a large part of a call's cost.
 */
export interface ScriptRun<R> {
  readonly delivery: Delivery
  /** Turns a reply in the port's form into the result. It may throw. */
  readonly decode: (reply: RawReply) => R
  /** Turns a failure into the result, or throws. */
  readonly failed: (error: unknown) => R
}

/** Makes a run that passes the port's reply or error on unchanged. */
export function passThroughRun(delivery: Delivery): ScriptRun<RawReply> {
  return {
    delivery,
    decode: (reply) => reply,
    failed: (error) => {
      throw error
    },
  }
}

/** The client's knowledge of which primary serves which slot. */
export interface PrimaryLocator {
  /** The address of the primary that has a key's or a channel's slot; empty: not known, or there is only one. */
  addressOf(key: string): string
  /** An address turned out to be wrong, or does not answer. */
  refresh(): void
  /** Resolves when addresses can be told; rejects with {@link AdapterError}. Omitted: they can be at any time. */
  load?(): Promise<void>
}

/** How many replicas a write is waited for, and how long. */
export interface AckRequirement {
  readonly acks: number
  /** The time-out that is passed to WAIT. */
  readonly timeoutMs: number
  /** After this time without any answer the connection counts as broken. */
  readonly responseTimeoutMs: number
}

/** A script's reply, and how many replicas had confirmed it when WAIT was over. */
export interface ReplicatedReply {
  readonly reply: RawReply
  readonly acks: number
  /** Why nothing is known of replicas. */
  readonly waitError?: AdapterError
}

/** Why a call failed, in the terms that the engine acts on. */
export type AdapterErrorKind =
  /** The key holds another type (WRONGTYPE). */
  | 'wrong-type'
  /** The server cannot serve this now (LOADING, BUSY, READONLY, MASTERDOWN, OOM, MISCONF, CLUSTERDOWN, TRYAGAIN, NOAUTH …): worth another try. */
  | 'unavailable'
  /** The server refuses and will refuse again (NOPERM, unknown command, an error inside the script, a reply out of a transaction). */
  | 'refused'
  /** The link broke or the client gave the command up. */
  | 'connection'
  /** The user's client is closed. */
  | 'closed'
  /** Not sent, because the engine had abandoned the call. */
  | 'abandoned'

/** What is known about a failed call. */
export interface AdapterErrorDetails {
  readonly kind: AdapterErrorKind
  readonly outcome: 'not-applied' | 'unknown'
  readonly cause?: unknown
  /** The script that the server refused. */
  readonly call?: ScriptCall | undefined
}

/** A failed call: the kind, whether the server may have executed it, and the client's own error as `cause`. */
export class AdapterError extends Error {
  override readonly name: string = 'AdapterError'
  readonly kind: AdapterErrorKind
  /** `not-applied`: the server surely did not execute it. `unknown`: it may have, or may still. */
  readonly outcome: 'not-applied' | 'unknown'
  readonly #call: ScriptCall | undefined

  constructor(message: string, { kind, outcome, cause, call }: AdapterErrorDetails) {
    super(message, cause === undefined ? undefined : { cause })
    this.kind = kind
    this.outcome = outcome
    this.#call = call
  }

  /** The script that the server refused. It is a getter, so that logs do not print the source. */
  get call(): ScriptCall | undefined {
    return this.#call
  }
}

/**
 * Whether a command can be sent right now.
 *
 * - `ready`: yes.
 * - `waiting`: connecting or reconnecting; {@link ClientAdapter.onceReady} tells when that is over.
 * - `closed`: the user closed the client (or never opened it, where the library leaves that to the user).
 * - `subscriber`: the user's connection is in subscriber mode and takes no commands.
 */
export type Readiness = 'ready' | 'waiting' | 'closed' | 'subscriber'

/** A connection of our own to one server, used until it breaks; it never reconnects. */
export interface ServerConnection {
  /** Settles when the connection is open, or could not be opened. */
  readonly ready: Promise<unknown>
  /** Sends a command, behind those that were sent before. */
  command(args: readonly string[]): Promise<unknown>
  /** A reply in one form for all clients. */
  decode(reply: unknown): RawReply
  /** Closes the connection, even while it is being opened. Never throws. */
  close(): void
}

/** A Redis client, reduced to what locks need. */
export interface ClientAdapter {
  /** For messages: `ioredis`, `node-redis`, `valkey-glide`. */
  readonly library: string
  readonly cluster: boolean
  /**
   * The key prefix of the user's client, to be put before *base names* by the engine. The port itself
   * sends keys as they are given (over a connection without the prefix, where the client has one).
   */
  readonly keyPrefix: string
  /** The number of the database, as far as the client tells: it is part of the channels on which the server tells of writes. */
  readonly database: number
  /** The current state, without I/O. Cheap: asked before every command. */
  readonly readiness: Readiness
  /** Changes when the client reconnects. It is constant for clients that do not report reconnects. */
  readonly connectionGeneration: number
  /**
   * Changes whenever the client may have reconnected, for clients whose `epoch` is constant. Facts about the server
   * hold for one generation. Undefined: `epoch` serves.
   */
  readonly serverGeneration?: number | undefined
  /** What went wrong last between the client and its servers, if that is not long ago. */
  readonly lastError?: Error | undefined
  /** Where the client connects to first, for messages. Empty: it does not tell. */
  readonly seedAddress: string
  /** Calls back once, when the state has left `waiting`. Returns a function that withdraws the listener. */
  onceReady(listener: () => void): () => void
  /** Calls back whenever the client says that it has another link; one that does not tell, as of a cluster's nodes, never does. Returns how to stop. */
  onReconnect(listener: () => void): () => void
  /**
   * Calls back when a server refuses the password of a client that has never been ready, and at once if that
   * is why it is `waiting`. Returns how to stop.
   */
  onLoginRefused?(listener: (error: Error) => void): () => void
  /** Calls back when the client says that it was closed. Returns how to stop. */
  onClosed?(listener: () => void): () => void
  /**
   * Sends EVALSHA, and EVAL on the same node upon NOSCRIPT. Only to be called when `readiness` is
   * `ready`, so that nothing is left in a client's offline queue. Settles as `run` says, which is given a {@link AdapterError}
   * for whatever fails. It has no time-out of its own: the engine stops waiting and abandons the delivery.
   */
  run<R>(call: ScriptCall, run: ScriptRun<R>): Promise<R>
  /**
   * Sends one command that is no script to the primary of its key: all of one turn over one connection, in their order.
   * Rejects with {@link AdapterError} only, otherwise like {@link ClientAdapter.run}. It need not follow a key that moves: then it
   * rejects with `not-applied`.
   */
  command(args: readonly string[], key: string, delivery: Delivery): Promise<RawReply>
  /**
   * Sends the script over a connection of our own to the primary of its first key, and WAIT behind it. Scripts that come
   * while WAIT holds the connection share the next one. Otherwise like {@link ClientAdapter.command}.
   */
  runAndWait(call: ScriptCall, delivery: Delivery, requirement: AckRequirement): Promise<ReplicatedReply>
  /** Names the primary of a key. Keys on the same primary get the same name. */
  primaryOf(key: string): string
  /**
   * Asks a primary what no script may ask, e.g. CONFIG GET: the one that has `key`, or any. Only to be called when
   * `readiness` is `ready`. Rejects with {@link AdapterError} only; `refused` is usual where servers are rented, and is
   * also the answer if the command closes the connection.
   */
  query(command: readonly string[], key?: string): Promise<RawReply>
  /** The addresses of the primaries that the client knows, without I/O: of a cluster several. Never empty; an address may be unknown, and so empty. */
  primaries(): readonly string[]
  /** Like {@link ClientAdapter.query}, of one of {@link ClientAdapter.primaries} and no other: `connection` where there is no link to it. */
  queryAt(address: string, command: readonly string[]): Promise<RawReply>
  /** Starts opening a connection with the settings of the user's client to any server, such as a replica, by its address. */
  openConnection(address: string): ServerConnection
  /** Settings of the user's client that hurt work under locks, for a report. */
  harmfulSettings(): readonly HarmfulClientSetting[]
  /**
   * Opens a subscriber connection with the user's client settings (lazily connected, its idle socket does not keep the process
   * alive). `sharded`: for channels of kind `shard` and no others, one connection for each node of a cluster.
   */
  createSubscriber(events: SubscriberEvents, sharded: boolean): SubscriberAdapter
  /**
   * Reopens the connection for scripts, unless it is the user's. It is called when that connection seems to have died
   * silently.
   */
  reopen?(): void
  /** Declares that `Holdfast.connect()` created the client, so that {@link ClientAdapter.onReadonly} may always reconnect it. */
  markOwned(): void
  /** Reports that the server is a replica. Where it may, the port reconnects, since the address may lead to the new primary. */
  onReadonly(): void
  /** Closes the connections that the port itself opened. Never the user's client. Never rejects. */
  close(): Promise<void>
}
