/** The kinds of lock that workers compete for, and the specific locks of a run. */

export const LOCK_KINDS = [
  'lock',
  'mutex',
  'fair',
  'fenced',
  'spin',
  'read-write',
  'permits',
  'multi',
  'red',
] as const

export type LockKind = (typeof LOCK_KINDS)[number]

/** The kind, name and parameters of one lock or semaphore. */
export interface LockSpec {
  readonly kind: LockKind
  readonly name: string
  /** The total permits of a semaphore. */
  readonly permits?: number
  /** The individual locks that make up a multi-lock. Acquiring them in this order cannot deadlock. */
  readonly members?: readonly LockSpec[]
}

/** Extra lock names for a cluster, chosen so that each primary stores at least one lock. */
const EXTRA_CLUSTER_NAMES: Readonly<Partial<Record<LockKind, readonly string[]>>> = {
  lock: ['turns on a second lock', 'turns on a third lock'],
  mutex: ['turns on a second mutex'],
}

/**
 * Returns one lock of each kind. For semaphores, it returns two: one with one permit and one with three. Set
 * `spread` on a cluster to add locks so that every primary stores one. Set `mutexes` to false if the store
 * does not support mutexes.
 */
export function lockSpecsFor(
  kinds: readonly LockKind[],
  { spread = false, mutexes = true }: { readonly spread?: boolean; readonly mutexes?: boolean } = {},
): LockSpec[] {
  return kinds.flatMap((kind): LockSpec[] => {
    const name = `turns on a ${kind}`
    const extraNames = spread ? (EXTRA_CLUSTER_NAMES[kind] ?? []) : []
    switch (kind) {
      case 'permits':
        return [
          { kind, name: 'turns on one permit', permits: 1 },
          { kind, name: 'turns on 3 permits', permits: 3 },
        ]
      case 'multi':
        return [{ kind, name, members: membersOf(['lock', 'lock', mutexes ? 'mutex' : 'lock']) }]
      default:
        return [name, ...extraNames].map((lockName) => ({ kind, name: lockName }))
    }
  })
}

function membersOf(kinds: readonly LockKind[]): LockSpec[] {
  return kinds.map((kind, i) => ({ kind, name: `member ${String(i + 1)}` }))
}

/** Returns the locks together with the members of multi-locks. */
export function withMembers(specs: readonly LockSpec[]): LockSpec[] {
  return specs.flatMap((spec) => [spec, ...(spec.members ?? [])])
}

/** Returns the locks whose holders can be read from a single server: all except multi-locks and red locks. */
export function pollableLocks(specs: readonly LockSpec[]): LockSpec[] {
  return withMembers(specs).filter(({ kind, members }) => members === undefined && kind !== 'red')
}

/** Returns the locks that have their own keys on a server: all except multi-locks. */
export function locksWithKeys(specs: readonly LockSpec[]): LockSpec[] {
  return withMembers(specs).filter(({ members }) => members === undefined)
}

/**
 * Returns the locks that the starvation check covers. Fair locks are left out because their queue order is
 * checked instead. Multi-locks, their members and red locks have no protection against starvation.
 */
export function starvationBoundedLocks(specs: readonly LockSpec[]): LockSpec[] {
  const memberNames = specs.flatMap((spec) => spec.members ?? []).map(({ name }) => name)
  return specs.filter(
    ({ kind, name }) => !['fair', 'multi', 'red'].includes(kind) && !memberNames.includes(name),
  )
}

/** Whether several callers may hold the lock at once. */
export function isShared(spec: LockSpec | undefined): boolean {
  return spec?.kind === 'read-write' || (spec?.permits ?? 1) > 1
}
