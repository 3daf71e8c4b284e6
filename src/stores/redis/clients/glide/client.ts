import { hasMethods } from '../../../../util/objects.js'

/** The settings of a client of valkey-glide that connections of our own follow. */
export interface GlideConfig {
  readonly addresses: readonly { readonly host: string; readonly port?: number | undefined }[]
  readonly databaseId?: number | undefined
  readonly useTLS?: boolean | undefined
  readonly credentials?: GlideCredentials | undefined
  readonly clientName?: string | undefined
  readonly addressResolver?: ((host: string, port: number) => [string, number]) | undefined
  /** How it finds the primary among its addresses: 0 or nothing, it asks; 1, the first; 2, it asks for more addresses too. */
  readonly nodeDiscoveryMode?: number | undefined
  readonly readFrom?: string | undefined
  readonly advancedConfiguration?: GlideAdvancedConfig | undefined
}

/** Who it says it is. */
export interface GlideCredentials {
  readonly username?: string | undefined
  readonly password?: string | undefined
  /** Passwords that the library makes by itself, and shows nobody. */
  readonly iamConfig?: object | undefined
}

/** What is used of its advanced settings. */
export interface GlideAdvancedConfig {
  readonly connectionTimeout?: number | undefined
  readonly tlsAdvancedConfiguration?:
    | { readonly insecure?: boolean | undefined; readonly rootCertificates?: string | Buffer | undefined }
    | undefined
}

/** To the primary that has a key's slot, or to one node. */
export type GlideRoute =
  | { readonly type: 'primarySlotKey'; readonly key: string }
  | { readonly type: 'routeByAddress'; readonly host: string; readonly port: number }

/** How a command is sent: with the form of its reply, and in a cluster its way. */
export interface GlideCommandOptions {
  readonly decoder: number
  readonly route?: GlideRoute | undefined
}

/** What is used of a client of valkey-glide 2. */
export interface GlideClient {
  /** Internal to the library, as is its `config`. */
  readonly isClosed?: boolean | undefined
  readonly config?: GlideConfig | undefined
  customCommand(args: readonly string[], options: GlideCommandOptions): Promise<unknown>
  close(): void
}

/** The static side of a client's class. */
interface GlideClass {
  createClient(config: GlideConfig | undefined): Promise<GlideClient>
}

/** Connects a new client with the same settings. */
export async function duplicateClient(client: GlideClient): Promise<GlideClient> {
  return (client.constructor as unknown as GlideClass).createClient(client.config)
}

/** Texts as Buffers. As strings, a single one that is no UTF-8 would cost the whole reply. */
export const BYTES_DECODER = 0

/** Whether something looks like a client of valkey-glide, for one server or for a cluster. */
export function isGlide(client: object): client is GlideClient {
  return hasMethods(client, ['customCommand', 'invokeScript', 'getStatistics', 'close'])
}

/** Whether it is a cluster client. */
export function isGlideCluster(client: GlideClient): boolean {
  return hasMethods(client, ['fcallWithRoute'])
}
