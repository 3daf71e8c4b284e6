/** Where the things of one run live: the servers, what workers connect to, and where looks go. */
import type { View } from './control.js'
import type { RemainingKey, WorldEvent } from './history.js'
import type { AddressMap, Entry, Replication } from './messages.js'
import type { Thing } from './things.js'

export const DATABASES = ['postgres', 'mariadb', 'mysql'] as const

export const SHAPES = [
  'single',
  'replicas',
  'sentinel',
  'cluster',
  'masters',
  ...DATABASES,
  'postgres-standby',
  'zookeeper',
] as const

/** Of each primary of shapes that have one. */
export const REPLICAS = 2

export type ShapeName = (typeof SHAPES)[number]

export type DatabaseName = (typeof DATABASES)[number]

/** Whether its servers understand the commands of Redis. */
export function speaksRedis(name: ShapeName): boolean {
  return ![...DATABASES, 'postgres-standby', 'zookeeper'].includes(name)
}

/** Of commands, or of those who wait for messages. */
export type LinkType = 'normal' | 'pubsub'

/** The coordinator's own way to a server, past all proxies. */
export interface Overseer {
  /** The server's name and version. */
  version(): Promise<string>
  /** Sees to it that the link is not one to the server before its last restart. */
  revive(): Promise<void>
  /** Rejects when the server is down. */
  look(thing: Thing): Promise<View>
  /** Ends what is held, and tells whose it was. The waiters of a fair lock stay in its queue. */
  takeAway(thing: Thing): Promise<readonly string[]>
  /** Ends the links of one type, but for our own. */
  killLinks(type: LinkType): Promise<void>
  /** All that is there, with the numbers of those of the locks that are semaphores. */
  keys(locks: readonly Thing[]): Promise<RemainingKey[]>
  /** Those that somebody listens to. */
  channels(): Promise<readonly string[]>
}

/** What one look in turn at all things went by. */
export interface Sight {
  /** The server that has a thing's keys; undefined: nobody knows. */
  controlOf(thing: string): Overseer | undefined
  /** Asked after the looks: whether they went to the right servers all the time. */
  stands(): Promise<boolean>
}

/** What all shapes have in common; each has more for the faults that are made on it. */
export interface Shape extends AsyncDisposable {
  readonly name: ShapeName
  /** The servers that each worker reaches by proxies of its own. */
  readonly targets: readonly number[]
  /** The further members of red locks. `ports`: of a worker's proxies, in the order of the targets. */
  others(ports: readonly number[]): readonly number[]
  /** What the workers' instances wait for; undefined: the default. */
  readonly replication: Replication | undefined
  /** `ports`: of a worker's proxies, in the order of the targets. */
  entry(ports: readonly number[]): Entry
  /** Undefined: there is nothing to be seen now. */
  sight(): Promise<Sight | undefined>
  /** Those that have keys. */
  primaries(): Promise<readonly Overseer[]>
  /** Every server that clients may listen to. */
  everybody(): readonly Overseer[]
}

/** By which proxies those are reached that clients hear of from the servers. */
export function mapped(targets: readonly number[], ports: readonly number[]): AddressMap {
  const at = (port: number | undefined) => ({ host: '127.0.0.1', port: port ?? 0 })
  return Object.fromEntries(targets.map((target, i) => [`127.0.0.1:${String(target)}`, at(ports[i])]))
}

/** A grant needs as many replicas as there are in all, connected or not. */
export function isCounted(replication: Replication | undefined): boolean {
  const acks = replication?.acks
  return typeof acks === 'number' && acks >= REPLICAS
}

/** Notes what a shape finds out by itself. `t` undefined: now. */
export type Tell = (event: WorldEvent, t?: number) => void
