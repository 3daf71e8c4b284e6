/** A deployment is a topology plus, if it has Redis replicas, the `acks` setting that its workers use. */
import type { Replication } from '../worker/protocol.ts'
import { REPLICA_COUNT, type TopologyName } from '../topologies/topology.ts'

/** How many replicas must acknowledge a grant or renewal. With `default`, workers set no `replication` option. */
export type Acks = 'all' | 'default' | number

/** The values that `--acks` accepts. */
export const ACKS = ['all', 'default', REPLICA_COUNT] as const

/** A topology and its `acks` setting. `acks` is undefined for topologies without Redis replicas. */
export interface Deployment {
  readonly topology: TopologyName
  readonly acks?: Acks | undefined
}

/** The `acks` option applies only to Redis replicas. */
const TOPOLOGIES_WITH_ACKS: readonly TopologyName[] = ['replicas', 'sentinel', 'cluster']

/** Combines each topology with each `acks` value. A topology without Redis replicas appears once. */
export function deploymentsOf(topologies: readonly TopologyName[], acks: readonly Acks[]): Deployment[] {
  return topologies.flatMap((topology): Deployment[] =>
    TOPOLOGIES_WITH_ACKS.includes(topology)
      ? acks.map((acksSetting) => ({ topology, acks: acksSetting }))
      : [{ topology, acks: undefined }],
  )
}

/** Returns the `replication` option for the workers, or undefined for the library's default. */
export function replicationOf({ acks }: Deployment): Replication | undefined {
  return acks === 'default' || acks === undefined ? undefined : { acks }
}

/** Formats a deployment for headings, such as "replicas, by default". */
export function titleOf({ topology, acks }: Deployment, name: string = topology): string {
  return acks === undefined ? name : `${name}, ${describeAcks(acks)}`
}

function describeAcks(acks: Acks): string {
  if (acks === 'default') return 'by default'
  return acks === 'all' ? "`acks: 'all'`" : `\`acks: ${String(acks)}\``
}
