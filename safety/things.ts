/** The kinds of lock that workers compete for, and the specific locks of a run. */

export const KINDS = [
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

export type Kind = (typeof KINDS)[number]

/** The kind, name and parameters of one lock or semaphore. */
export interface Thing {
  readonly kind: Kind
  readonly name: string
  /** The total permits of a semaphore. */
  readonly permits?: number
  /** The members of a multi-lock, in the order in which they can be nested without deadlock. */
  readonly members?: readonly Thing[]
}

/** Extra lock names, chosen so that every primary of a cluster has some. */
const SPREAD: Readonly<Partial<Record<Kind, readonly string[]>>> = {
  lock: ['turns on a second lock', 'turns on a third lock'],
  mutex: ['turns on a second mutex'],
}

/**
 * Returns one lock of each kind, and semaphores with one and three permits. `spread` adds extra locks for a
 * cluster. `mutexes` says whether the store supports mutexes.
 */
export function thingsOf(
  kinds: readonly Kind[],
  { spread = false, mutexes = true }: { readonly spread?: boolean; readonly mutexes?: boolean } = {},
): Thing[] {
  return kinds.flatMap((kind): Thing[] => {
    const name = `turns on a ${kind}`
    const further = spread ? (SPREAD[kind] ?? []) : []
    switch (kind) {
      case 'permits':
        return [
          { kind, name: 'turns on one permit', permits: 1 },
          { kind, name: 'turns on 3 permits', permits: 3 },
        ]
      case 'multi':
        return [{ kind, name, members: membersOf(['lock', 'lock', mutexes ? 'mutex' : 'lock']) }]
      default:
        return [name, ...further].map((one) => ({ kind, name: one }))
    }
  })
}

function membersOf(kinds: readonly Kind[]): Thing[] {
  return kinds.map((kind, i) => ({ kind, name: `member ${String(i + 1)}` }))
}

/** Returns the locks together with the members of multi-locks. */
export function judgedOf(things: readonly Thing[]): Thing[] {
  return things.flatMap((thing) => [thing, ...(thing.members ?? [])])
}

/** Returns the locks whose holders one server can show, which excludes multi-locks and red locks. */
export function seenOf(things: readonly Thing[]): Thing[] {
  return judgedOf(things).filter(({ kind, members }) => members === undefined && kind !== 'red')
}

/** Returns the locks that have their own keys on a server, which includes red locks. */
export function keptOf(things: readonly Thing[]): Thing[] {
  return judgedOf(things).filter(({ members }) => members === undefined)
}

/**
 * Returns the locks that the starvation check covers. Fair locks have a stricter check; multi-locks and red
 * locks have no bound.
 */
export function boundedOf(things: readonly Thing[]): Thing[] {
  const members = things.flatMap((thing) => thing.members ?? []).map(({ name }) => name)
  return things.filter(
    ({ kind, name }) => !['fair', 'multi', 'red'].includes(kind) && !members.includes(name),
  )
}

/** Whether several callers may hold the lock at once. */
export function isShared(thing: Thing | undefined): boolean {
  return thing?.kind === 'read-write' || (thing?.permits ?? 1) > 1
}
