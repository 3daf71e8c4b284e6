/** What grants wait for in shapes with replicas, as the command line says it. */
import type { Replication } from './messages.js'
import { REPLICAS, type ShapeName } from './shape.js'

/** `any`: the option is left out, and the library does as it does by default. */
export type Acks = 'all' | 'any' | number

/** Those that may be asked for. */
export const ACKS = ['all', 'any', REPLICAS] as const

/** One part of a run. `acks` undefined: nobody has replicas there. */
export interface Setting {
  readonly shape: ShapeName
  readonly acks?: Acks | undefined
}

/** The option applies only to the replicas of Redis. */
const WITH_ACKS: readonly ShapeName[] = ['replicas', 'sentinel', 'cluster']

/** Each shape with each of these, but for those without replicas. */
export function settingsOf(shapes: readonly ShapeName[], acks: readonly Acks[]): Setting[] {
  return shapes.flatMap((shape): Setting[] =>
    WITH_ACKS.includes(shape) ? acks.map((one) => ({ shape, acks: one })) : [{ shape, acks: undefined }],
  )
}

/** The option that the workers' instances get; undefined: none. */
export function replicationOf(acks: Acks | undefined): Replication | undefined {
  return acks === 'any' || acks === undefined ? undefined : { acks }
}

/** For headings; a shape without replicas has nothing to add to its name. */
export function titleOf({ shape, acks }: Setting, name: string = shape): string {
  return acks === undefined ? name : `${name}, ${toldOf(acks)}`
}

function toldOf(acks: Acks): string {
  if (acks === 'any') return 'by default'
  return acks === 'all' ? "`acks: 'all'`" : `\`acks: ${String(acks)}\``
}
