import type { ObjectType } from '../diagnostics.js'
import type { SurveyedLock, SurveyReply } from '../engine/operations.js'
import { ClosedError, UnavailableError } from '../errors.js'
import { globEscape, globLiteral, globMistake } from '../util/glob.js'
import type { Identity } from '../identity.js'
import { MOST_ENTRIES, type Card } from '../lease/targets/presence-record.js'
import { engineError, isRefusal, unavailable } from '../lease/commands/failures.js'
import { LOCK_TYPES } from '../lease/targets/lock-type-table.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { describe, refuseUnknown } from '../options/option-checks.js'
import { holderFrom, type Holder } from '../locks/holder.js'

/** Which locks to list. */
export interface LocksOptions {
  /** A Redis glob for their names (`*`, `?`, `[abc]`, `\` to escape). @defaultValue `'*'` */
  readonly pattern?: string | undefined
}

/** Somebody who waits for a lock. */
export interface Waiter {
  /** The owner in a fair lock's queue; undefined for other locks, which do not order processes. */
  readonly owner: string | undefined
  /** The waiter's process, if it publishes its identity. */
  readonly process: Identity | undefined
  /**
   * When the wait began, in epoch milliseconds on the waiter's clock. Undefined until published, after a
   * second.
   */
  readonly since: number | undefined
}

/** A lock that is held. */
export interface LockInUse {
  /** The name in the store, without the `keyPrefix` of this `Holdfast`. */
  readonly name: string
  /** The type, inferred from stored data: a spin lock, or a fair lock without waiters, appears as `lock`. */
  readonly type: ObjectType
  /** The holders; at most 100 for permits. */
  readonly holders: readonly Holder[]
  /** Milliseconds until it expires; `Infinity` if its key has no TTL. */
  readonly remaining: number
  /** Known waiters, in a fair lock's queue order or else oldest first; at most 100 per process. */
  readonly queue: readonly Waiter[]
}

/** What an error names: the lock or the pattern that the caller asked for. */
interface Subject {
  readonly noun: 'Lock' | 'Locks'
  readonly title: string
}

const KEYS: ReadonlySet<string> = new Set<keyof LocksOptions>(['pattern'])

/** Validates the options and returns the prefixed pattern. @throws TypeError or RangeError */
export function resolvePattern(options: LocksOptions, prefix: string): string {
  refuseUnknown(options, KEYS, 'locks options')
  const { pattern = '*' } = options
  if (typeof pattern !== 'string')
    throw new TypeError(`pattern must be a string, but is ${describe(pattern)}`)
  const mistake = globMistake(pattern)
  if (mistake !== undefined)
    throw new RangeError(`pattern must be a glob pattern, but ${describe(pattern)}: ${mistake}`)
  return globEscape(prefix) + pattern
}

/** Yields the held locks that match the pattern. @throws UnavailableError, ClosedError */
export async function* allLocks(
  runtime: LockRuntime,
  { pattern, prefix }: { readonly pattern: string; readonly prefix: string },
): AsyncGenerator<LockInUse, void, undefined> {
  const told = new Set<string>()
  const only = globLiteral(pattern)
  const subject: Subject =
    only === undefined
      ? { noun: 'Locks', title: pattern.slice(globEscape(prefix).length) }
      : { noun: 'Lock', title: only.slice(prefix.length) }
  const cards = await allCards(runtime, subject).catch((error: unknown) => {
    if (only === undefined || !isRefused(error)) throw error
    // A user without permission to list all processes may still look up this lock's holders.
    return undefined
  })
  // A literal name needs no scan.
  const names = only === undefined ? runtime.commands.engine.names(pattern) : justOne(only)
  for await (const page of reachable(runtime, names, subject)) {
    const fresh = [...new Set(page)].filter((name) => !told.has(name))
    const seen = await Promise.all(fresh.map((name) => look(runtime, name, only !== undefined)))
    for (const [i, name] of fresh.entries()) {
      const lock = seen[i]
      if (lock?.outcome !== 'held') continue
      told.add(name)
      const known = cards ?? (await cardsOf(runtime, lock.holders.keys()))
      yield inUse({ name, title: name.slice(prefix.length), lock, cards: known })
    }
  }
}

async function* justOne(name: string): AsyncGenerator<readonly string[], void, undefined> {
  yield await Promise.resolve([name])
}

/** Reads one lock. With `must`, a permission error is thrown rather than skipped. */
async function look(runtime: LockRuntime, name: string, must: boolean): Promise<SurveyReply> {
  try {
    return await runtime.commands.ask({ op: 'survey.look', name }, name)
  } catch (error) {
    // Skip names that the user has no permission for: they belong to someone else.
    if (!must && isRefused(error)) return { outcome: 'none' }
    throw error
  }
}

function isRefused(error: unknown): boolean {
  return error instanceof UnavailableError && isRefusal(error)
}

/** Fetches the cards of all processes that publish one. */
async function allCards(runtime: LockRuntime, subject: Subject): Promise<readonly Card[]> {
  const cards = new Map<string, Card>()
  for await (const clients of reachable(runtime, runtime.commands.engine.clients(), subject)) {
    const told = await cardsOf(
      runtime,
      clients.map((client) => `${client}:`),
    )
    for (const card of told) cards.set(card.identity.client, card)
  }
  return [...cards.values()]
}

async function cardsOf({ acquaintances }: LockRuntime, owners: Iterable<string>): Promise<readonly Card[]> {
  const cards = await Promise.all([...owners].map((owner) => acquaintances.cardOf(owner)))
  return cards.filter((card) => card !== undefined)
}

/** Passes pages through, translating engine errors to public ones. */
async function* reachable<T>(
  runtime: LockRuntime,
  pages: AsyncIterable<T>,
  { noun, title }: Subject,
): AsyncGenerator<T, void, undefined> {
  try {
    for await (const page of pages) {
      if (runtime.closed) break
      yield page
    }
  } catch (error) {
    if (!runtime.closed) throw unavailable(engineError(error), title, noun)
  }
  if (runtime.closed) throw new ClosedError()
}

interface Seen {
  readonly name: string
  readonly title: string
  readonly lock: SurveyedLock
  readonly cards: readonly Card[]
}

function inUse({ name, title, lock, cards }: Seen): LockInUse {
  const { type, ttlMs, holders, queue } = lock
  const live = [...holders].filter(([, count]) => count > 0)
  return {
    name: title,
    type: LOCK_TYPES[type].toldAs,
    holders: live.map(([owner, holdCount]) => holderFrom({ owner, holdCount, ttlMs }, cardFor(owner, cards))),
    remaining: ttlMs < 0 ? Infinity : ttlMs,
    queue: queue.length > 0 ? queue.map((owner) => inLine(owner, name, cards)) : waitersFor(name, cards),
  }
}

/** Finds an owner's card by its client id prefix or, for a permit, by the card's list of holds. */
function cardFor(owner: string, cards: readonly Card[]): Card | undefined {
  return cards.find(
    ({ identity, holding }) =>
      owner.startsWith(`${identity.client}:`) || holding.some((entry) => entry.owner === owner),
  )
}

function inLine(owner: string, name: string, cards: readonly Card[]): Waiter {
  const card = cardFor(owner, cards)
  const since = card?.waiting.find((entry) => entry.name === name)?.since
  return { owner, process: card?.identity, since }
}

function waitersFor(name: string, cards: readonly Card[]): readonly Waiter[] {
  const waiters = cards.flatMap(({ identity, waiting }) =>
    waiting
      .filter((entry) => entry.name === name)
      .flatMap(({ since, count = 1 }) => {
        const waiter = { owner: undefined, process: identity, since }
        return Array.from({ length: Math.min(count, MOST_ENTRIES) }, () => waiter)
      })
      .slice(0, MOST_ENTRIES),
  )
  return waiters.sort((one, other) => one.since - other.since)
}
