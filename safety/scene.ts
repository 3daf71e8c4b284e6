/** The `Fault` interface, the context that faults act on, and helpers for defining faults. */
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
  /** The locks that have keys on the servers. */
  readonly things: readonly Thing[]
  /** The ports of a red lock's servers, where the run has red locks. */
  readonly members: readonly number[]
  readonly seats: readonly Seat[]
  readonly random: Random
  readonly watchdogMs: number
  /** Force-releases every lock that can be polled, and records the holders that it removed. */
  rob(): Promise<void>
  readonly tell: Tell
}

export interface Fault {
  readonly name: string
  /** Whether the fault affects one worker (usually a current holder) or all workers. */
  readonly on: 'worker' | 'all'
  make(scene: Scene, victim: Seat): Promise<void>
  /**
   * Waits for background recovery that continues after the fault has healed, and that must end before the next
   * fault.
   */
  settle?(scene: Scene): Promise<void>
}

/** Returns a random fault duration, from a fifth of a lease to more than two leases. */
export function span({ random, watchdogMs }: Scene): number {
  return watchdogMs * random.pick([0.2, 0.8, 1.3, 1.8, 2.3])
}

/** Returns a random fault duration that is long enough for a lease to expire. */
export function longSpan({ random, watchdogMs }: Scene): number {
  return watchdogMs * random.pick([1.2, 1.5, 2])
}

/** Records that a primary has just failed, and that its last unacknowledged writes may be lost. */
export function lastMoment({ tell }: Scene, slots?: Slots): void {
  const at = now()
  tell({ is: 'rolled-back', from: at, why: 'renewals', slots }, at)
}

interface Isolation {
  /** When the replicas were cut off. */
  readonly from: number
  readonly replication: Replication | undefined
  /** The primary's hash slots, in a cluster. */
  readonly slots?: Slots
}

/** Lets a primary without replicas run briefly, kills it, and records its writes since the isolation as lost. */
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

/** Defines a fault on the servers of one topology. The fault is healed when `inject` resolves. */
export function inShape<N extends ShapeName>(shape: N, name: string, make: InShape<N>): Fault {
  return { name, on: 'all', make: onlyIn(shape, name, make) }
}

/** Like `topologyFault`, with a recovery phase; see {@link Fault.settle}. */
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
    if (own.name !== shape) throw new Error(`fault '${name}' requires the ${shape} topology`)
    return make(own as Extract<AnyShape, { readonly name: N }>, scene)
  }
}
