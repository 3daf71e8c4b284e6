/** A deployment is a topology plus, if it has Redis replicas, the `acks` setting that its workers use. */
import type { Replication } from '../worker/protocol.js'
import { TOPOLOGY_PLANS } from '../topologies/plans.js'
import { REPLICA_COUNT, type TopologyName } from '../topologies/topology.js'

/**
 * How many replicas must acknowledge a grant. With `any`, workers leave the `replication` option at its
 * default.
 */
export type Acks = 'all' | 'any' | number

/** A deployment's `acks`. With `renewals`, it is the number of replicas, and workers set `replication.renewals`. */
export type AcksChoice = Acks | 'renewals'

/** The values that `--acks` accepts. */
export const ACKS = ['all', 'any', REPLICA_COUNT, 'renewals'] as const

/** A topology and its `acks` setting. `acks` is undefined for topologies without Redis replicas. */
export interface Deployment {
  readonly topology: TopologyName
  readonly acks?: AcksChoice | undefined
}

/** The `acks` option applies only to Redis replicas. */
const TOPOLOGIES_WITH_ACKS: readonly TopologyName[] = ['replicas', 'sentinel', 'cluster']

/** Combines each topology with each `acks` value. A topology without Redis replicas appears once. */
export function deploymentsOf(
  topologies: readonly TopologyName[],
  acks: readonly AcksChoice[],
): Deployment[] {
  return topologies.flatMap((topology): Deployment[] =>
    TOPOLOGIES_WITH_ACKS.includes(topology)
      ? acks
          .filter((choice) => choice !== 'renewals' || TOPOLOGY_PLANS[topology].renewals !== undefined)
          .map((acksSetting) => ({ topology, acks: acksSetting }))
      : [{ topology, acks: undefined }],
  )
}

/** Returns the `replication` option for the workers, or undefined for the library's default. */
export function replicationOf({ topology, acks }: Deployment): Replication | undefined {
  if (acks === 'renewals') return { acks: TOPOLOGY_PLANS[topology].replicas, renewals: true }
  return acks === 'any' || acks === undefined ? undefined : { acks }
}

/** Formats a deployment for headings, such as "replicas, by default". */
export function titleOf({ topology, acks }: Deployment, name: string = topology): string {
  return acks === undefined ? name : `${name}, ${describeAcks(acks)}`
}

function describeAcks(acks: AcksChoice): string {
  if (acks === 'renewals') return '`replication.renewals`'
  if (acks === 'any') return 'by default'
  return acks === 'all' ? "`acks: 'all'`" : `\`acks: ${String(acks)}\``
}
