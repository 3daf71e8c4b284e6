import type { AcquireOperation } from '../../../engine/grants.js'
import type { Operation } from '../../../engine/operations.js'
import type { Clock } from '../../../util/clock.js'

/** Well above the 10 s for which Sentinels let a replaced primary accept writes. */
const MAX_AGE_MS = 60_000
/** A replaced primary grants nothing, so the releases that it has swallowed are the latest ones. */
const MAX_RELEASES = 1_000

type Release = Extract<Operation, { readonly op: `${string}.release` | 'semaphore.end' }>

interface SentRelease {
  readonly operation: Release
  readonly sentAtMs: number
  /** False until it is answered, because a repeat could overtake it and make its lease look stolen. Also false during a repeat. */
  canRepeat: boolean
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

  constructor(clock: Clock, send: (operation: Release) => Promise<unknown>) {
    this.#clock = clock
    this.#send = send
  }

  /** Remembers an operation that has just been sent, if it is a release. */
  record(operation: Operation, pendingReply: Promise<unknown>): void {
    if (!isRelease(operation)) return
    const key = keyOf(operation)
    const release = this.#releases.getOrInsertComputed(key, () => ({
      operation,
      sentAtMs: this.#clock.now(),
      canRepeat: false,
    }))
    for (const oldestKey of this.#releases.keys()) {
      if (this.#releases.size <= MAX_RELEASES) break
      this.#releases.delete(oldestKey)
    }
    pendingReply.then(
      () => (release.canRepeat = true),
      () => undefined,
    )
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
    for (const release of this.#releases.values()) {
      const ageMs = this.#clock.now() - release.sentAtMs
      if (!release.canRepeat || ageMs > MAX_AGE_MS) continue
      release.canRepeat = false
      this.#send(repeatOf(release.operation, ageMs)).catch(() => (release.canRepeat = true))
    }
  }
}

function isRelease(operation: Operation): operation is Release {
  return operation.op.endsWith('.release') || operation.op === 'semaphore.end'
}

function keyOf(operation: Release | Extract<AcquireOperation, { readonly owner: string }>): string {
  if (operation.op === 'semaphore.end') return operation.request
  // A writer shares its owner with its first read lease.
  const mode = operation.op.startsWith('read.') ? 'read' : ''
  return `${mode} ${operation.owner} ${'name' in operation ? operation.name : String(operation.names[0])}`
}

function repeatOf(operation: Release, ageMs: number): Release {
  // Return only the permits that the server has on record, because it may have lost the acquire too.
  if (operation.op === 'semaphore.end') return { ...operation, permits: 0 }
  return 'keepMs' in operation
    ? { ...operation, keepMs: Math.max(0, Math.ceil(operation.keepMs - ageMs)) }
    : operation
}
