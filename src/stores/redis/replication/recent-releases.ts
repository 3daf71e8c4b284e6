import { EngineError } from '../../../engine/engine.ts'
import type { AcquireOperation } from '../../../engine/grants.ts'
import type { Operation } from '../../../engine/operations.ts'
import type { Clock } from '../../../util/clock.ts'

/** Well above the 10 s for which Sentinels let a replaced primary accept writes. */
const MAX_AGE_MS = 60_000
/** A replaced primary grants nothing, so the releases that it has swallowed are the latest ones. */
const MAX_RELEASES = 1_000
/** A release counts once for this many locks or permits, which bounds the memory. */
const MEMBERS_PER_RELEASE = 25

export type Release = Extract<
  Operation,
  { readonly op: `${string}.release${string}` | 'semaphore.end' | 'fair.abandon' }
>

export type HandOff = Extract<Operation, { readonly op: `${string}.pass` }>

interface SentRelease {
  readonly operation: Release
  readonly sentAtMs: number
  /** It is not repeated before its answer, because a repeat could overtake it and make its lease look stolen. */
  state: 'unanswered' | 'answered' | 'repeating'
}

/**
 * Repeats the latest releases after a reconnection. A release waits for no replica, so a primary that has just been
 * replaced accepts it, while its successor keeps the lock.
 */
export class RecentReleases {
  readonly #clock: Clock
  readonly #send: (operation: Release) => Promise<unknown>
  /** Oldest first. */
  readonly #releases = new Map<string, SentRelease>()
  #weight = 0
  #reconnections = 0

  constructor(clock: Clock, send: (operation: Release) => Promise<unknown>) {
    this.#clock = clock
    this.#send = send
  }

  /** Sends a release with `send`, and remembers it. `isOriginal` is false for a repeat, which usually finds no holder. */
  send<R extends object>(operation: Release, send: (isOriginal: boolean) => Promise<R>): Promise<R> {
    const release = this.#remember(operation)
    const reconnections = this.#reconnections
    const pendingReply = send(release.state !== 'repeating')
    const onReply = (reply: R): void => {
      // A release by id that has freed nothing may have been refused, and its caller then still counts on the permits.
      const wasRefused = release.state === 'unanswered' && 'outcome' in reply && reply.outcome === 'none'
      if (wasRefused) return
      release.state = 'answered'
      // The answer may have come from the old primary.
      if (reconnections !== this.#reconnections) this.#repeat(release)
    }
    pendingReply.then(onReply, () => undefined)
    return pendingReply
  }

  /** Passes on a hand-off's reply. A replica that has missed it still has the previous owner, and may be promoted. */
  followHandOff<R>({ name, owner }: HandOff, pendingReply: Promise<R>): Promise<R> {
    pendingReply.catch((error: unknown) => {
      if (error instanceof EngineError && error.shortfall !== undefined)
        this.#repeat(this.#remember({ op: 'lock.release', name, owner, keepMs: 0, tombstoneMs: 0 }))
    })
    return pendingReply
  }

  /** Whether a repeat could free what this acquire takes. A red lock asks for a lost vote under the same owner again. */
  couldFree(operation: AcquireOperation): boolean {
    return (
      this.#releases.size > 0 &&
      'owner' in operation &&
      'name' in operation &&
      this.#releases.has(keyOf(operation))
    )
  }

  /** The releases stay on record, because the client may have reconnected to the old primary. */
  readonly repeat = (): void => {
    this.#reconnections += 1
    for (const release of this.#releases.values()) if (release.state === 'answered') this.#repeat(release)
  }

  #repeat(release: SentRelease): void {
    const ageMs = this.#clock.now() - release.sentAtMs
    if (ageMs > MAX_AGE_MS) return
    release.state = 'repeating'
    this.#send(repeatOf(release.operation, ageMs)).catch(() => (release.state = 'answered'))
  }

  #remember(operation: Release): SentRelease {
    const nowMs = this.#clock.now()
    const release = this.#releases.getOrInsertComputed(keyOf(operation), () => {
      this.#weight += weightOf(operation)
      return { operation, sentAtMs: nowMs, state: 'unanswered' }
    })
    for (const [key, oldest] of this.#releases) {
      if (this.#weight <= MAX_RELEASES && nowMs - oldest.sentAtMs <= MAX_AGE_MS) break
      this.#releases.delete(key)
      this.#weight -= weightOf(oldest.operation)
    }
    return release
  }
}

function weightOf(operation: Release): number {
  const members = 'names' in operation ? operation.names : 'ids' in operation ? operation.ids : undefined
  return Math.ceil((members?.length ?? 1) / MEMBERS_PER_RELEASE)
}

function keyOf(operation: Release | Extract<AcquireOperation, { readonly owner: string }>): string {
  if (operation.op === 'semaphore.end') return operation.request
  if (operation.op === 'permits.releaseByIds') return `${operation.ids.join()} ${operation.name}`
  // A writer shares its owner with its first read lease.
  const mode = operation.op.startsWith('read.') ? 'read' : ''
  return `${mode} ${operation.owner} ${'name' in operation ? operation.name : String(operation.names[0])}`
}

function repeatOf(operation: Release, ageMs: number): Release {
  // Return only the permits that the server has on record, because it may have lost the acquire too.
  if (operation.op === 'semaphore.end') return { ...operation, permits: 0 }
  if (operation.op === 'permits.releaseByIds') return { ...operation, all: false }
  return 'keepMs' in operation
    ? { ...operation, keepMs: Math.max(0, Math.ceil(operation.keepMs - ageMs)) }
    : operation
}
