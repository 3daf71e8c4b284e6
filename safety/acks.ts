/** A deployment is a topology plus, if it has Redis replicas, the `acks` setting that its workers use. */
import type { Replication } from './messages.js'
import { REPLICAS, type ShapeName } from './shape.js'

/** How many replicas must acknowledge a grant. `any` omits the option, so the library's default applies. */
export type Acks = 'all' | 'any' | number

/** The values that `--acks` accepts. */
export const ACKS = ['all', 'any', REPLICAS] as const

/** A topology and its `acks` setting. `acks` is undefined for topologies without Redis replicas. */
export interface Setting {
  readonly shape: ShapeName
  readonly acks?: Acks | undefined
}

/** The `acks` option applies only to Redis replicas. */
const WITH_ACKS: readonly ShapeName[] = ['replicas', 'sentinel', 'cluster']

/** Combines each topology with each `acks` value. A topology without Redis replicas appears once. */
export function settingsOf(shapes: readonly ShapeName[], acks: readonly Acks[]): Setting[] {
  return shapes.flatMap((shape): Setting[] =>
    WITH_ACKS.includes(shape) ? acks.map((one) => ({ shape, acks: one })) : [{ shape, acks: undefined }],
  )
}

/** Returns the `replication` option for the workers, or undefined for the library's default. */
export function replicationOf(acks: Acks | undefined): Replication | undefined {
  return acks === 'any' || acks === undefined ? undefined : { acks }
}

/** Formats a deployment for headings, such as "replicas, by default". */
export function titleOf({ shape, acks }: Setting, name: string = shape): string {
  return acks === undefined ? name : `${name}, ${toldOf(acks)}`
}

function toldOf(acks: Acks): string {
  if (acks === 'any') return 'by default'
  return acks === 'all' ? "`acks: 'all'`" : `\`acks: ${String(acks)}\``
}
