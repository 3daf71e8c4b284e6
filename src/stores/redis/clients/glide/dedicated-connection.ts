import * as tls from 'node:tls'
import { isError } from '../../../../util/errors.js'
import type { GlideConfig } from './client.js'
import {
  RespConnection,
  type ReplyMatcher,
  type RespConnectionEvents,
  type RespEndpoint,
} from '../shared/resp-connection.js'
import { AdapterError } from '../adapter.js'
import { ReplyError, type RespReply } from '../shared/resp.js'
import { withTimeout } from '../../../../util/timeouts.js'

/** A host and its port. */
export type HostPort = readonly [host: string, port: number]

/** Which servers are tried, in this order. */
export interface ServerCandidates {
  readonly addresses: readonly HostPort[]
  /** Only a primary will do: a server is asked for its role, and a replica perhaps for its primary. */
  readonly discovery: 'none' | 'role' | 'role-and-primary'
}

const DEFAULT_PORT = 6_379
/** The library's own. */
const DEFAULT_CONNECT_TIMEOUT_MS = 2_000
const DISCOVERY = { none: 1, all: 2 }

const UNKNOWN_SETTINGS =
  'This client of valkey-glide does not tell its settings, so that no connection can be made with them'
const IAM_HINT =
  'The passwords of IAM are made inside valkey-glide: no connection can be made with them; give Holdfast a client of another library for messages'

/** The settings of a client; throws {@link AdapterError} where a connection cannot follow them. */
export function requireUsableConfig(config: GlideConfig | undefined): GlideConfig {
  if (config === undefined || !Array.isArray(config.addresses)) throw refused(UNKNOWN_SETTINGS)
  if (config.credentials?.iamConfig !== undefined) throw refused(IAM_HINT)
  return config
}

/** How a client for one server, or one and its replicas, finds the primary. */
export function primaryCandidates(config: GlideConfig): ServerCandidates {
  const addresses = addressesOf(config)
  const { nodeDiscoveryMode: mode } = config
  if (mode === DISCOVERY.none) return { addresses: addresses.slice(0, 1), discovery: 'none' }
  if (mode === DISCOVERY.all) return { addresses, discovery: 'role-and-primary' }
  return { addresses, discovery: addresses.length > 1 ? 'role' : 'none' }
}

/** The addresses that a client was given. */
export function addressesOf({ addresses }: GlideConfig): readonly HostPort[] {
  return addresses.map(({ host, port = DEFAULT_PORT }) => [host, port])
}

/** From `host:port`. */
export function parseHostPort(address: string): HostPort {
  const colon = address.lastIndexOf(':')
  return [address.slice(0, colon), Number(address.slice(colon + 1))]
}

/** A connection of our own with the settings of a client of valkey-glide. It never reconnects. */
export class GlideConnection {
  /** Settles when commands may be sent, or it could not be opened. */
  readonly ready: Promise<void>
  readonly #events: RespConnectionEvents
  readonly #isReplyTo: ReplyMatcher | undefined
  #connection: RespConnection | undefined
  #isReady = false
  #closed = false

  /** `find` may throw; then it could not be opened. */
  constructor(
    resolveTarget: () => Promise<GlideTarget>,
    events: RespConnectionEvents,
    isReplyTo?: ReplyMatcher,
  ) {
    this.#events = events
    this.#isReplyTo = isReplyTo
    this.ready = this.#open(resolveTarget)
    this.ready.catch(() => undefined)
  }

  get isOpen(): boolean {
    return this.#isReady && this.#connection?.isOpen === true
  }

  /** Sends a command behind those before it. */
  command(args: readonly string[]): Promise<RespReply> {
    return this.#connection === undefined
      ? Promise.reject(new Error('The client is offline'))
      : this.#connection.command(args)
  }

  /** Closes the link, even while it is being opened. It never throws and reports no drop. */
  close(): void {
    this.#closed = true
    this.#isReady = false
    this.#connection?.close()
  }

  async #open(resolveTarget: () => Promise<GlideTarget>): Promise<void> {
    const { config, candidates } = await resolveTarget()
    const queue = [...candidates.addresses]
    let failure: unknown
    for (const address of queue) {
      try {
        const connection = await this.#connectTo(config, address)
        const primary = await queryPrimary(connection, candidates)
        if (primary === undefined) {
          this.#isReady = true
          return
        }
        if (
          candidates.discovery === 'role-and-primary' &&
          !queue.some((known) => isSameAddress(known, primary))
        )
          queue.push(primary)
      } catch (error) {
        failure = error
      }
      this.#connection?.close()
    }
    throw isError(failure) ? failure : new Error('None of the addresses is a primary')
  }

  async #connectTo(config: GlideConfig, address: HostPort): Promise<RespConnection> {
    if (this.#closed) throw new Error('The connection was closed')
    const connection = new RespConnection(
      endpointOf(config, address),
      this.#forwardedEvents(),
      this.#isReplyTo,
    )
    this.#connection = connection
    await withTimeout(
      config.advancedConfiguration?.connectionTimeout ?? DEFAULT_CONNECT_TIMEOUT_MS,
      handshake(connection, config),
      false,
    )
    return connection
  }

  #forwardedEvents(): RespConnectionEvents {
    return {
      onPush: (reply) => {
        this.#events.onPush?.(reply)
      },
      onDrop: (cause) => {
        if (this.#isReady) this.#events.onDrop(cause)
      },
    }
  }
}

/** With which settings, and where to. */
export interface GlideTarget {
  readonly config: GlideConfig
  readonly candidates: ServerCandidates
}

async function handshake(
  connection: RespConnection,
  { credentials, databaseId, clientName }: GlideConfig,
): Promise<void> {
  await connection.connected
  const replies: Promise<unknown>[] = []
  const { username = '', password = '' } = credentials ?? {}
  // As the library takes it: no name is the default user, and no password is none.
  if (password !== '')
    replies.push(connection.command(['AUTH', ...(username === '' ? [] : [username]), password]))
  if (databaseId !== undefined && databaseId !== 0)
    replies.push(connection.command(['SELECT', String(databaseId)]))
  // A name is a courtesy.
  if (clientName !== undefined) connection.command(['CLIENT', 'SETNAME', clientName]).catch(() => undefined)
  // Something that takes connections may still say nothing; a refusal is an answer.
  replies.push(connection.command(['PING']).catch(ignoreErrorReply))
  await Promise.all(replies)
}

function ignoreErrorReply(error: unknown): void {
  if (!(error instanceof ReplyError)) throw error
}

/** Where a replica's primary is; undefined: this is the primary, or it is not to be asked. */
async function queryPrimary(
  connection: RespConnection,
  { discovery }: ServerCandidates,
): Promise<HostPort | undefined> {
  if (discovery === 'none') return undefined
  const info = String(await connection.command(['INFO', 'replication']))
  const [, host] = /^master_host:(.+?)\r?$/m.exec(info) ?? []
  const [, port] = /^master_port:(\d+)/m.exec(info) ?? []
  return host === undefined ? undefined : [host, Number(port)]
}

function endpointOf(config: GlideConfig, [host, port]: HostPort): RespEndpoint {
  const [resolvedHost, resolvedPort] = config.addressResolver?.(host, port) ?? [host, port]
  const { insecure, rootCertificates } = config.advancedConfiguration?.tlsAdvancedConfiguration ?? {}
  if (config.useTLS !== true) return { host: resolvedHost, port: resolvedPort }
  return {
    host: resolvedHost,
    port: resolvedPort,
    tls: { ca: rootCertificates ?? trustedCertificates(), rejectUnauthorized: insecure !== true },
  }
}

/** The library trusts what the system trusts; Node can tell what that is from version 22.15 on. */
function trustedCertificates(): string[] | undefined {
  const certificates: unknown = Reflect.get(tls, 'getCACertificates')
  if (typeof certificates !== 'function') return undefined
  const list = certificates as (type: 'system' | 'default') => string[]
  return [...list('default'), ...list('system')]
}

function isSameAddress([host, port]: HostPort, other: HostPort): boolean {
  return host === other[0] && port === other[1]
}

function refused(message: string): AdapterError {
  return new AdapterError(message, { kind: 'refused', outcome: 'not-applied' })
}
