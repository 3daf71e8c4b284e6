/** What faults are made on, and what they look like. Each fault is healed when its promise resolves. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../test/support/server.js'
import type { Slots } from './history.js'
import { now } from './journal.js'
import type { Replication } from './messages.js'
import type { Random } from './random.js'
import type { Seat } from './seat.js'
import { isCounted, type ShapeName, type Tell } from './shape.js'
import type { AnyShape } from './shapes.js'
import type { Thing } from './things.js'

export interface Scene {
  readonly shape: AnyShape
  /** Those that have keys on the servers. */
  readonly things: readonly Thing[]
  /** The ports of a red lock's servers, where the run has red locks. */
  readonly members: readonly number[]
  readonly seats: readonly Seat[]
  readonly random: Random
  readonly watchdogMs: number
  /** Removes the key of each lock, and notes whose it was. */
  rob(): Promise<void>
  readonly tell: Tell
}

export interface Fault {
  readonly name: string
  /** Whom it touches: one worker (the holder, mostly), or everybody. */
  readonly on: 'worker' | 'all'
  make(scene: Scene, victim: Seat): Promise<void>
  /** What goes on when the fault is over and locks are granted again, and has to end before the next one. */
  settle?(scene: Scene): Promise<void>
}

/** Anything from a blink to more than two leases. */
export function span({ random, watchdogMs }: Scene): number {
  return watchdogMs * random.pick([0.2, 0.8, 1.3, 1.8, 2.3])
}

/** Long enough for a lease to end. */
export function longSpan({ random, watchdogMs }: Scene): number {
  return watchdogMs * random.pick([1.2, 1.5, 2])
}

/** A primary has gone: what it said a moment ago without waiting for a replica may be gone with it. */
export function lastMoment({ tell }: Scene, slots?: Slots): void {
  const at = now()
  tell({ is: 'rolled-back', from: at, why: 'renewals', slots }, at)
}

interface Isolation {
  /** When the replicas were cut off. */
  readonly from: number
  readonly replication: Replication | undefined
  /** Those of the primary, in a cluster. */
  readonly slots?: Slots
}

/** A primary that has lost its replicas goes on for a moment and dies: what it said meanwhile is gone. */
export async function standAlone(
  { random, tell }: Scene,
  primary: RedisServer,
  { from, replication, slots }: Isolation,
): Promise<void> {
  await sleep(random.between(300, 900))
  await primary.kill()
  tell({ is: 'rolled-back', from, why: isCounted(replication) ? 'renewals' : 'alone', slots })
}

type InShape<N extends ShapeName> = (
  shape: Extract<AnyShape, { readonly name: N }>,
  scene: Scene,
) => Promise<void>

/** A fault that is made on servers of one shape. */
export function inShape<N extends ShapeName>(shape: N, name: string, make: InShape<N>): Fault {
  return { name, on: 'all', make: onlyIn(shape, name, make) }
}

/** The same with something that goes on when it is over, see {@link Fault.settle}. */
export function settling<N extends ShapeName>(
  shape: N,
  name: string,
  { make, settle }: { readonly make: InShape<N>; readonly settle: InShape<N> },
): Fault {
  return { ...inShape(shape, name, make), settle: onlyIn(shape, name, settle) }
}

function onlyIn<N extends ShapeName>(
  shape: N,
  name: string,
  make: InShape<N>,
): (scene: Scene) => Promise<void> {
  return (scene) => {
    const own = scene.shape
    if (own.name !== shape) throw new Error(`'${name}' is for ${shape} only`)
    return make(own as Extract<AnyShape, { readonly name: N }>, scene)
  }
}
