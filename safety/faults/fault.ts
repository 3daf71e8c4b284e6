/** The `Fault` interface, the context that faults act on, and helpers for defining faults. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { RedisServer } from '../../test/support/server.ts'
import type { Slots } from '../history/events.ts'
import { now } from '../history/journal.ts'
import type { Replication } from '../worker/protocol.ts'
import type { Random } from '../random.ts'
import type { WorkerSlot } from '../runner/worker-slot.ts'
import { requiresAllReplicas, type TopologyName, type RecordEvent } from '../topologies/topology.ts'
import type { AnyTopology } from '../topologies/plans.ts'
import type { LockSpec } from '../workloads/lock-specs.ts'

export interface FaultContext {
  readonly topology: AnyTopology
  /** The locks that have keys on the servers. */
  readonly specs: readonly LockSpec[]
  /** The ports of the servers that red locks use, if the run has red locks. */
  readonly members: readonly number[]
  /** Whether the workers use clock tokens, so that lost counters need no repair. */
  readonly clockTokens?: boolean
  readonly workers: readonly WorkerSlot[]
  readonly random: Random
  readonly watchdogMs: number
  /** Force-releases every lock except multi-locks and red locks, and records the removed holders. */
  forceReleaseAll(): Promise<void>
  /** Records the time that `work` takes as a further fault on all workers. */
  recordAsFault(name: string, work: () => Promise<void>): Promise<void>
  readonly record: RecordEvent
}

export interface Fault {
  readonly name: string
  /** Whether the fault affects one worker (usually a current holder) or all workers. */
  readonly on: 'worker' | 'all'
  inject(context: FaultContext, victim: WorkerSlot): Promise<void>
  /**
   * Waits until the servers have fully recovered, for example from a full sync. The coordinator calls this
   * method after the fault has ended and before it injects the next fault.
   */
  settle?(context: FaultContext): Promise<void>
}

/** Returns a random fault duration, from a fifth of a lease to more than two leases. */
export function faultDurationMs({ random, watchdogMs }: FaultContext): number {
  return watchdogMs * random.pick([0.2, 0.8, 1.3, 1.8, 2.3])
}

/** Returns a random fault duration that is long enough for a lease to expire. */
export function longFaultDurationMs({ random, watchdogMs }: FaultContext): number {
  return watchdogMs * random.pick([1.2, 1.5, 2])
}

/** Records that a primary has just failed, and that its last unacknowledged writes may be lost. */
export function recordPrimaryFailure({ record }: FaultContext, slots?: Slots): void {
  const failedAt = now()
  record({ is: 'rolled-back', from: failedAt, why: 'renewals', slots }, failedAt)
}

interface ReplicaIsolation {
  /** When the replicas were cut off. */
  readonly from: number
  readonly replication: Replication | undefined
  /** The primary's hash slots, in a cluster. */
  readonly slots?: Slots
}

/**
 * Kills a primary whose replicas have been cut off, after letting it run briefly. Records that all writes
 * since the replicas were cut off are lost.
 */
export async function killIsolatedPrimary(
  { random, record }: FaultContext,
  primary: RedisServer,
  { from, replication, slots }: ReplicaIsolation,
): Promise<void> {
  await sleep(random.between(300, 900))
  await primary.kill()
  record({ is: 'rolled-back', from, why: requiresAllReplicas(replication) ? 'renewals' : 'alone', slots })
}

type TopologyAction<N extends TopologyName> = (
  topology: Extract<AnyTopology, { readonly name: N }>,
  context: FaultContext,
) => Promise<void>

/** Defines a fault on the servers of one topology. The fault is healed when `inject` resolves. */
export function topologyFault<N extends TopologyName>(
  topology: N,
  name: string,
  inject: TopologyAction<N>,
): Fault {
  return { name, on: 'all', inject: requireTopology(topology, name, inject) }
}

/** Like `topologyFault`, but the servers need time to recover after the fault; see {@link Fault.settle}. */
export function topologyFaultWithRecovery<N extends TopologyName>(
  topology: N,
  name: string,
  { inject, settle }: { readonly inject: TopologyAction<N>; readonly settle: TopologyAction<N> },
): Fault {
  return { ...topologyFault(topology, name, inject), settle: requireTopology(topology, name, settle) }
}

function requireTopology<N extends TopologyName>(
  topology: N,
  name: string,
  inject: TopologyAction<N>,
): (context: FaultContext) => Promise<void> {
  return (context) => {
    const runningTopology = context.topology
    if (runningTopology.name !== topology)
      throw new Error(`fault '${name}' requires the ${topology} topology`)
    return inject(runningTopology as Extract<AnyTopology, { readonly name: N }>, context)
  }
}
