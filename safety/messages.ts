/** What the coordinator tells a worker at its start, and what the two say to each other later. */
import type { Thing } from './things.js'

export const CLIENTS = ['ioredis', 'node-redis', 'valkey-glide'] as const

/** Of databases. */
export const SQL_CLIENTS = ['pg', 'postgres.js', 'mysql2'] as const

/** Where the library brings its own. */
export const OWN_CLIENT = 'own'

export type ClientName = (typeof CLIENTS)[number] | (typeof SQL_CLIENTS)[number] | typeof OWN_CLIENT

/**
 * How long valkey-glide waits for an answer before it gives up by itself: its default. The other clients leave that to
 * Holdfast's `commandTimeout`.
 */
export const GLIDE_TIMEOUT_MS = 250

/** Where to connect to instead, by `host:port`. */
export type AddressMap = Readonly<Record<string, { readonly host: string; readonly port: number }>>

/** What a client has to know to begin with. */
export type Entry =
  | { readonly kind: 'server'; readonly port: number }
  | {
      readonly kind: 'sentinel'
      readonly ports: readonly number[]
      readonly name: string
      readonly map: AddressMap
    }
  | { readonly kind: 'cluster'; readonly ports: readonly number[]; readonly map: AddressMap }
  | { readonly kind: 'database'; readonly url: string }
  /** For `Holdfast.connect`. */
  | { readonly kind: 'address'; readonly url: string }

/** The option of the same name. */
export interface Replication {
  readonly acks: number | 'any' | 'majority' | 'all'
  readonly timeout?: number | undefined
}

/** How the workers behave, on the whole. */
export interface Manners {
  /** The part of the sections that hold on until the lease is lost, or for more than two renewals. */
  readonly greed: number
  /** The part of the attempts that are made once, with a long lease time. */
  readonly haste: number
  /** The part of the other attempts that are made with a lease time, so without a watchdog. */
  readonly leased: number
  /** The longest pause between two attempts. */
  readonly restMs: number
}

/** Everything that a worker needs to know. */
export interface Task {
  readonly process: string
  /** The file to load Holdfast from. */
  readonly source: string
  readonly folder: string
  /** The way to the servers that faults are made on. */
  readonly entry: Entry
  /** Undefined: the default. */
  readonly replication?: Replication | undefined
  /** The server of the resource behind the locks, which bears no faults. */
  readonly storePort: number
  /** Of the further members of red locks. */
  readonly otherPorts: readonly number[]
  readonly client: ClientName
  readonly seed: string
  readonly things: readonly Thing[]
  /** Whether there are semaphores without owners. */
  readonly bare: boolean
  /** How many callers want each thing. */
  readonly lanes: number
  readonly watchdogMs: number
  readonly commandTimeoutMs: number
  /** How long a fair lock keeps the place of a waiter that does not say how long it waits. */
  readonly placeMs: number
  readonly manners: Manners
}

/** To a worker. */
export type Order =
  | { readonly do: 'block'; readonly ms: number }
  /** Takes turns without a pause for `ms`. `large`: as a writer, and with the most permits. */
  | { readonly do: 'compete'; readonly ms: number; readonly large: boolean }
  | { readonly do: 'finish' }

/** From a worker. */
export type Report = { readonly report: 'ready' } | { readonly report: 'client'; readonly id: string }
