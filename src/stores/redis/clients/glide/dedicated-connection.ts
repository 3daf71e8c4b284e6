import * as tls from 'node:tls'
import { isError } from '../../../../util/errors.js'
import type { GlideConfig } from './client.js'
import { OwnLink, type Answers, type OwnLinkEvents, type Target } from '../shared/resp-connection.js'
import { PortError } from '../adapter.js'
import { ReplyError, type Reply } from '../shared/resp.js'
import { withTimeout } from '../../../../util/timeouts.js'

/** A host and its port. */
export type Address = readonly [host: string, port: number]

/** Which servers are tried, in this order. */
export interface Way {
  readonly addresses: readonly Address[]
  /** Only a primary will do: a server is asked for its role, and a replica perhaps for its primary. */
  readonly asks: 'nothing' | 'role' | 'role-and-primary'
}

const USUAL_PORT = 6_379
/** The library's own. */
const CONNECT_WITHIN_MS = 2_000
const DISCOVERY = { none: 1, all: 2 }

const UNKNOWN_SETTINGS =
  'This client of valkey-glide does not tell its settings, so that no connection can be made with them'
const IAM_HINT =
  'The passwords of IAM are made inside valkey-glide: no connection can be made with them; give Holdfast a client of another library for messages'

/** The settings of a client; throws {@link PortError} where a connection cannot follow them. */
export function usable(config: GlideConfig | undefined): GlideConfig {
  if (config === undefined || !Array.isArray(config.addresses)) throw refused(UNKNOWN_SETTINGS)
  if (config.credentials?.iamConfig !== undefined) throw refused(IAM_HINT)
  return config
}

/** How a client for one server, or one and its replicas, finds the primary. */
export function wayToPrimary(config: GlideConfig): Way {
  const addresses = addressesOf(config)
  const { nodeDiscoveryMode: mode } = config
  if (mode === DISCOVERY.none) return { addresses: addresses.slice(0, 1), asks: 'nothing' }
  if (mode === DISCOVERY.all) return { addresses, asks: 'role-and-primary' }
  return { addresses, asks: addresses.length > 1 ? 'role' : 'nothing' }
}

/** The addresses that a client was given. */
export function addressesOf({ addresses }: GlideConfig): readonly Address[] {
  return addresses.map(({ host, port = USUAL_PORT }) => [host, port])
}

/** From `host:port`. */
export function parseAddress(address: string): Address {
  const colon = address.lastIndexOf(':')
  return [address.slice(0, colon), Number(address.slice(colon + 1))]
}

/** A connection of our own with the settings of a client of valkey-glide. It never reconnects. */
export class GlideLink {
  /** Settles when commands may be sent, or it could not be opened. */
  readonly ready: Promise<void>
  readonly #events: OwnLinkEvents
  readonly #answers: Answers | undefined
  #link: OwnLink | undefined
  #isReady = false
  #closed = false

  /** `find` may throw; then it could not be opened. */
  constructor(find: () => Promise<Found>, events: OwnLinkEvents, answers?: Answers) {
    this.#events = events
    this.#answers = answers
    this.ready = this.#open(find)
    this.ready.catch(() => undefined)
  }

  get isOpen(): boolean {
    return this.#isReady && this.#link?.isOpen === true
  }

  /** Sends a command behind those before it. */
  command(args: readonly string[]): Promise<Reply> {
    return this.#link === undefined
      ? Promise.reject(new Error('The client is offline'))
      : this.#link.command(args)
  }

  /** Closes the link, even while it is being opened. It never throws and reports no drop. */
  close(): void {
    this.#closed = true
    this.#isReady = false
    this.#link?.close()
  }

  async #open(find: () => Promise<Found>): Promise<void> {
    const { config, way } = await find()
    const queue = [...way.addresses]
    let failure: unknown
    for (const address of queue) {
      try {
        const link = await this.#enter(config, address)
        const primary = await primaryKnownTo(link, way)
        if (primary === undefined) {
          this.#isReady = true
          return
        }
        if (way.asks === 'role-and-primary' && !queue.some((known) => isSame(known, primary)))
          queue.push(primary)
      } catch (error) {
        failure = error
      }
      this.#link?.close()
    }
    throw isError(failure) ? failure : new Error('None of the addresses is a primary')
  }

  async #enter(config: GlideConfig, address: Address): Promise<OwnLink> {
    if (this.#closed) throw new Error('The connection was closed')
    const link = new OwnLink(targetOf(config, address), this.#forwarded(), this.#answers)
    this.#link = link
    await withTimeout(
      config.advancedConfiguration?.connectionTimeout ?? CONNECT_WITHIN_MS,
      greet(link, config),
      false,
    )
    return link
  }

  #forwarded(): OwnLinkEvents {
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
export interface Found {
  readonly config: GlideConfig
  readonly way: Way
}

async function greet(link: OwnLink, { credentials, databaseId, clientName }: GlideConfig): Promise<void> {
  await link.connected
  const replies: Promise<unknown>[] = []
  const { username = '', password = '' } = credentials ?? {}
  // As the library takes it: no name is the default user, and no password is none.
  if (password !== '') replies.push(link.command(['AUTH', ...(username === '' ? [] : [username]), password]))
  if (databaseId !== undefined && databaseId !== 0) replies.push(link.command(['SELECT', String(databaseId)]))
  // A name is a courtesy.
  if (clientName !== undefined) link.command(['CLIENT', 'SETNAME', clientName]).catch(() => undefined)
  // Something that takes connections may still say nothing; a refusal is an answer.
  replies.push(link.command(['PING']).catch(unlessAnswered))
  await Promise.all(replies)
}

function unlessAnswered(error: unknown): void {
  if (!(error instanceof ReplyError)) throw error
}

/** Where a replica's primary is; undefined: this is the primary, or it is not to be asked. */
async function primaryKnownTo(link: OwnLink, { asks }: Way): Promise<Address | undefined> {
  if (asks === 'nothing') return undefined
  const info = String(await link.command(['INFO', 'replication']))
  const [, host] = /^master_host:(.+?)\r?$/m.exec(info) ?? []
  const [, port] = /^master_port:(\d+)/m.exec(info) ?? []
  return host === undefined ? undefined : [host, Number(port)]
}

function targetOf(config: GlideConfig, [host, port]: Address): Target {
  const [to, at] = config.addressResolver?.(host, port) ?? [host, port]
  const { insecure, rootCertificates } = config.advancedConfiguration?.tlsAdvancedConfiguration ?? {}
  if (config.useTLS !== true) return { host: to, port: at }
  return {
    host: to,
    port: at,
    tls: { ca: rootCertificates ?? trusted(), rejectUnauthorized: insecure !== true },
  }
}

/** The library trusts what the system trusts; Node can tell what that is from version 22.15 on. */
function trusted(): string[] | undefined {
  const certificates: unknown = Reflect.get(tls, 'getCACertificates')
  if (typeof certificates !== 'function') return undefined
  const list = certificates as (type: 'system' | 'default') => string[]
  return [...list('default'), ...list('system')]
}

function isSame([host, port]: Address, other: Address): boolean {
  return host === other[0] && port === other[1]
}

function refused(message: string): PortError {
  return new PortError(message, { kind: 'refused', outcome: 'not-applied' })
}
