/** What the workers take turns on. */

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

/** An object by its kind and name. */
export interface Thing {
  readonly kind: Kind
  readonly name: string
  /** How many permits there are in all. */
  readonly permits?: number
  /** The locks of a multi-lock, in the order in which they may be taken one inside the other. */
  readonly members?: readonly Thing[]
}

/** Further names, so that every primary of a cluster has some. */
const SPREAD: Readonly<Partial<Record<Kind, readonly string[]>>> = {
  lock: ['turns on a second lock', 'turns on a third lock'],
  mutex: ['turns on a second mutex'],
}

/**
 * One thing of each kind; a semaphore with one permit, which is a mutex, and one with several. `spread`: some more of
 * what is cheap. `mutexes`: whether there are any.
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

/** The things themselves and those that they are made of. */
export function judgedOf(things: readonly Thing[]): Thing[] {
  return things.flatMap((thing) => [thing, ...(thing.members ?? [])])
}

/** What can be seen on the one server. A majority of several is not to be seen on one of them. */
export function seenOf(things: readonly Thing[]): Thing[] {
  return judgedOf(things).filter(({ kind, members }) => members === undefined && kind !== 'red')
}

/** What has keys on the one server: red locks, too, although one server alone does not decide about them. */
export function keptOf(things: readonly Thing[]): Thing[] {
  return judgedOf(things).filter(({ members }) => members === undefined)
}

/** What the starvation bound is judged on. Fair locks have a stricter check; multi-locks and red locks are outside it. */
export function boundedOf(things: readonly Thing[]): Thing[] {
  const members = things.flatMap((thing) => thing.members ?? []).map(({ name }) => name)
  return things.filter(
    ({ kind, name }) => !['fair', 'multi', 'red'].includes(kind) && !members.includes(name),
  )
}

/** Several may hold it at once. */
export function isShared(thing: Thing | undefined): boolean {
  return thing?.kind === 'read-write' || (thing?.permits ?? 1) > 1
}
