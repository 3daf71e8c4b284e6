import { pause, type Clock } from '../../../util/clock.js'
import { warn } from '../../../diagnostics.js'
import { backoffMs } from '../../../util/timeouts.js'
import { EngineError } from '../../../engine/engine.js'
import type { Place, PlaceKind } from '../../../engine/model/sequence-queue.js'
import { LocalEntry, type EntryKey } from './local-entry.js'
import { MinHolds } from './min-holds.js'
import type { SessionAdapter, QueueNode } from './adapter.js'

/** The pause before a place that could not be ended is ended again. */
const RETRY_DELAY_MS = 100
/** After a refusal the pause doubles, up to this limit. */
const MAX_RETRY_DELAY_MS = 2_000

/** The events that {@link LocalEntries} reports to the engine. */
export interface LocalEntriesListener {
  /** A lock was left, so that its line goes on. */
  onReleased(entry: LocalEntry): void
  /** The last one has ended. */
  onEmpty(): void
}

/** All that this process has and wants in lines, and the times for which it was taken. A store ends places with their session only. */
export class LocalEntries {
  readonly minHolds: MinHolds
  readonly #clock: Clock
  readonly #listener: LocalEntriesListener
  readonly #entries = new Map<string, LocalEntry>()
  /** By name, the claim whose refused deletion was reported. Later attempts on that lock leave nodes too, without a warning each. */
  readonly #warned = new Map<string, LocalEntry>()

  constructor(clock: Clock, listener: LocalEntriesListener) {
    this.minHolds = new MinHolds(clock)
    this.#clock = clock
    this.#listener = listener
  }

  /** Whether any place is held, or may be. */
  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  /** What an owner has; undefined: nothing that is still there. */
  find(key: EntryKey): LocalEntry | undefined {
    return this.#entries.get(mapKey(key))
  }

  /** Somebody of this process who reads, and has one of these places; undefined: nobody does. */
  findActiveReader(name: string, nodes: readonly Place[]): LocalEntry | undefined {
    for (const entry of this.#entries.values()) {
      const isReading = entry.name === name && entry.kind === 'read' && entry.state === 'held'
      if (isReading && nodes.some(({ id }) => id === entry.node?.id)) return entry
    }
    return undefined
  }

  /** What an owner has in this session; made if there is nothing. */
  getOrCreate(key: EntryKey, session: SessionAdapter): LocalEntry {
    const found = this.find(key)
    const isDiscarded = found?.isDiscarded === true
    if (found?.session === session && !isDiscarded) return found
    if (!isDiscarded) found?.end()
    const entry = new LocalEntry(key, session)
    this.#entries.set(mapKey(key), entry)
    return entry
  }

  /**
   * Does something for an owner, in this session, when all that was asked of it before is done. That may have ended what it had: then
   * it begins anew.
   */
  async serialize<T>(
    key: EntryKey,
    session: SessionAdapter,
    work: (entry: LocalEntry) => Promise<T>,
  ): Promise<T> {
    for (;;) {
      const entry = this.getOrCreate(key, session)
      const result = await entry.serialize(async () =>
        entry.state === 'ended' ? undefined : { value: await work(entry) },
      )
      if (result !== undefined) return result.value
      // The owner may have something in the next one by now.
      if (session.state === 'ended') throw sessionEndedError()
    }
  }

  /** Ends the place of an owner, who is about to take another one. */
  abandonNode(entry: LocalEntry): void {
    const orphan = new LocalEntry(entry, entry.session, entry)
    orphan.takeAllocation(entry)
    entry.reset()
    void this.discard(orphan)
  }

  /** Another owner of this process has the place from now on. */
  transfer(previous: LocalEntry, key: EntryKey): LocalEntry {
    const { id, node, session } = previous
    const entry = new LocalEntry(key, session, { id, node })
    entry.takeAllocation(previous)
    this.#entries.set(mapKey(entry), entry)
    this.forget(previous)
    return entry
  }

  /** The owner keeps its place until then, as it has asked for at that time. */
  extend(entry: LocalEntry, expiresAtMs: number, sentAtMs: number): void {
    if (entry.expirySetAtMs < sentAtMs) this.hold(entry, expiresAtMs)
  }

  /** Starts or extends a hold after the store has confirmed it. @throws EngineError if the session has ended meanwhile */
  grant(entry: LocalEntry, expiresAtMs: number): void {
    // Replies still arrive after this process has closed the session, and the place is gone by then.
    if (entry.session.state === 'ended') throw sessionEndedError()
    this.hold(entry, expiresAtMs)
  }

  /** The owner has its place until then, unless that is later already. */
  hold(entry: LocalEntry, expiresAtMs: number): void {
    const wasHeld = entry.state === 'held'
    entry.markHeld(expiresAtMs)
    if (!wasHeld) this.#scheduleExpiry(entry)
  }

  /** The owner has left its place, which stays closed until then. */
  setExpiry(entry: LocalEntry, expiresAtMs: number): void {
    entry.setExpiry(expiresAtMs, this.#clock.now())
    this.#scheduleExpiry(entry)
  }

  /** Nothing is left of it. */
  forget(entry: LocalEntry): void {
    entry.end()
    this.minHolds.delete(entry)
    if (this.#warned.get(entry.name) === entry) this.#warned.delete(entry.name)
    if (this.find(entry) === entry) this.#entries.delete(mapKey(entry))
    if (this.#entries.size === 0) this.#listener.onEmpty()
  }

  /** The session is over, and all that was in it. */
  forgetAll(): void {
    this.minHolds.warnOfLoss()
    this.#warned.clear()
    for (const entry of [...this.#entries.values()]) this.forget(entry)
  }

  /** Ends a place, however often that has to be tried, unless its session ends first. Never rejects. */
  discard(entry: LocalEntry): Promise<void> {
    return entry.discardOnce(() => this.#discard(entry))
  }

  async #discard(entry: LocalEntry): Promise<void> {
    let refusals = 0
    while (entry.state !== 'ended' && entry.session.state !== 'ended') {
      let delayMs = RETRY_DELAY_MS
      try {
        await entry.serialize(() => this.deleteNode(entry))
        return
      } catch (error) {
        if (!(error instanceof EngineError)) throw error
        if (error.kind === 'refused') {
          this.#warnOfRefusal(entry, error)
          delayMs = backoffMs(refusals++, RETRY_DELAY_MS, MAX_RETRY_DELAY_MS)
          // The end of a session removes its places whatever the permissions. Waiters queue again in the next one.
          if (!this.#holdsAny()) await entry.session.close()
        }
      }
      await pause(this.#clock, delayMs, false)
    }
  }

  #holdsAny(): boolean {
    for (const { state, isDiscarded: dismissed } of this.#entries.values())
      if (state === 'held' && !dismissed) return true
    return false
  }

  #warnOfRefusal(entry: LocalEntry, { message }: EngineError): void {
    const { name } = entry
    if (this.#warned.has(name)) return
    this.#warned.set(name, entry)
    warn(
      'HOLDFAST_RELEASE_REFUSED',
      `The node of lock '${name}' cannot be deleted, and blocks the lock: ${message}. ` +
        'Holdfast retries, and removes the node by replacing its session as soon as it holds no other lock',
      name,
    )
  }

  /** Ends a place. False: there was none. To be called in the turn of its owner; rejects with {@link EngineError}. */
  async deleteNode(entry: LocalEntry): Promise<boolean> {
    if (entry.state === 'ended') return false
    if (entry.state === 'unknown') await this.recoverNode(entry)
    const isHeld = entry.state === 'held'
    const deleted = entry.node !== undefined && (await entry.session.deleteNode(entry.node))
    this.forget(entry)
    if (deleted && isHeld) this.#listener.onReleased(entry)
    return deleted
  }

  /** Finds out what became of a place when no answer came. */
  async recoverNode(entry: LocalEntry): Promise<void> {
    const node = (await listAfterSync(entry)).find(({ id }) => id === entry.id)
    if (node === undefined) entry.reset()
    else entry.markWaiting(node)
  }

  #scheduleExpiry(entry: LocalEntry): void {
    entry.scheduleExpiry(this.#clock, () => void this.discard(entry))
  }
}

/** The error for an operation whose session ended before it was complete. The next session can serve it. */
export function sessionEndedError(outcome: EngineError['outcome'] = 'not-applied'): EngineError {
  return new EngineError('The session is over', { kind: 'unavailable', outcome })
}

/** The places of the claim's kind and name, including all that were written before this call. */
async function listAfterSync({ name, kind, session }: LocalEntry): Promise<readonly QueueNode[]> {
  if (kind === 'permit') return session.permits.list(name)
  if (kind === 'reservation') return (await session.reservations.list(name, { fresh: true })).reservations
  return (await session.listQueue(name, true)).nodes
}

function mapKey({
  kind,
  owner,
  name,
}: {
  readonly kind: PlaceKind
  readonly owner: string
  readonly name: string
}): string {
  return `${kind} ${owner} ${name}`
}
