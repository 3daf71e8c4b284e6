import { QuorumError, ReplicationError, UnavailableError } from '../../../errors.js'
import type { LockCall } from '../../waiting/lock-call.js'
import { beginWait } from '../../commands/call-events.js'
import { Sleepers } from '../../commands/sleep.js'
import { neverAnswered, unavailable, type ServerTrouble } from '../../commands/failures.js'
import type { Member } from '../member.js'
import type { LockRuntime } from '../../waiting/lock-runtime.js'
import { typeOf } from '../../targets/target.js'
import { SILENT_MS, type Outage, type Turn } from '../../waiting/outage.js'

/** Why a server did not serve a multi-lock. */
export interface Trouble {
  readonly error: ServerTrouble
  /** The locks on that server that were asked for. */
  readonly members: readonly Member[]
}

/** A caller in the queue. */
interface Entry {
  readonly call: LockCall
  /**
   * The caller's view of its servers, from its last attempt or from callers ahead of it. Kept per caller,
   * because each may need different servers.
   */
  readonly outage: Outage<Trouble>
  readonly keys: ReadonlySet<string>
}

/**
 * The callers of one process that are acquiring multi-locks. Callers whose locks overlap take turns, so that
 * they do not keep taking members from each other. Each turn is short, and a caller that fails goes to the
 * tail.
 *
 *     comes ──no earlier caller overlaps──▶ has its turn ──round over──▶ leaves
 *       └──▶ asleep ──those have left──────────▲
 *               └──deadline, signal, outage──▶ leaves
 */
export class GroupQueue {
  readonly #runtime: LockRuntime
  readonly #onEmpty: () => void
  readonly #entries: Entry[] = []
  readonly #asleep: Sleepers<LockCall, Turn>

  constructor(runtime: LockRuntime, onEmpty: () => void) {
    this.#runtime = runtime
    this.#onEmpty = onEmpty
    this.#asleep = new Sleepers(runtime.clock)
  }

  /** Returns the runtime's group queue. */
  static of(runtime: LockRuntime): GroupQueue {
    return runtime.sharedQueue('multi', (onEmpty) => new GroupQueue(runtime, onEmpty))
  }

  /**
   * Takes a turn, at once or after waiting, and returns the function that ends it. Resolves to undefined if
   * the wait ends first; `outage` then has any server failure. Rejects with the reason if the call is
   * interrupted.
   */
  turn(
    call: LockCall,
    members: readonly Member[],
    outage: Outage<Trouble>,
  ): (() => void) | Promise<(() => void) | undefined> {
    const keys = new Set(members.map(keyOf))
    const entry: Entry = { call, outage, keys }
    const free = this.#isFree(entry)
    this.#entries.push(entry)
    const leave = (): void => {
      this.#leave(entry)
    }
    return free ? leave : this.#untilTurn(entry, leave)
  }

  async #untilTurn(entry: Entry, leave: () => void): Promise<(() => void) | undefined> {
    const { call } = entry
    beginWait(this.#runtime, call)
    const turn = await this.#asleep.sleep(call, call.restMs)
    if (turn === 'mine') return leave
    if (turn === 'timeout') this.#lookAround(entry)
    leave()
    if (call.fired) throw call.reason
    return undefined
  }

  /** Whether no caller ahead of this entry wants any of the same locks. */
  #isFree(entry: Entry): boolean {
    for (const other of this.#entries) {
      if (other === entry) return true
      if (overlap(entry.keys, other.keys)) return false
    }
    return true
  }

  #leave(entry: Entry): void {
    this.#entries.splice(this.#entries.indexOf(entry), 1)
    for (const other of [...this.#entries]) {
      if (!this.#asleep.has(other.call)) continue
      hearFrom(entry, other)
      if (other.outage.isHopeless(other.call)) this.#asleep.wake(other.call, 'hopeless')
      else if (this.#isFree(other)) this.#asleep.wake(other.call, 'mine')
    }
    if (this.#entries.length === 0) this.#onEmpty()
  }

  /**
   * Finds the cause for a caller that timed out knowing nothing about its servers. Outage state is passed on
   * when a caller leaves, and the one ahead may not have left yet.
   */
  #lookAround(entry: Entry): void {
    const { call, outage } = entry
    for (const other of this.#entries) {
      if (outage.known) return
      hearFrom(other, entry)
    }
    const silent = this.#entries.every((other) => !other.outage.known)
    if (!silent || call.waitedMs < SILENT_MS) return
    outage.note({ error: unavailable(neverAnswered(), call.title), members: [] }, call.startedMs)
  }
}

/** Passes an earlier caller's outage state to a waiter, if it concerns locks that the waiter wants. */
function hearFrom(before: Entry, { call, outage, keys }: Entry): void {
  const { known, error: trouble, sinceMs = 0 } = before.outage
  if (trouble === undefined) {
    if (known && overlap(before.keys, keys)) outage.served()
  } else if (trouble.members.some((member) => keys.has(keyOf(member))))
    outage.note({ ...trouble, error: retold(trouble.error, call.title) }, sinceMs)
}

/** Copies the error with the lock name of another call. */
function retold(error: ServerTrouble, title: string): ServerTrouble {
  // A `QuorumError` describes the servers, not the call.
  if (error instanceof QuorumError) return error
  if (error instanceof ReplicationError) return new ReplicationError(title, error, error.cause)
  const why = error.message.replace(`Lock '${String(error.lock)}': `, '')
  return new UnavailableError(`Lock '${title}': ${why}`, title, error)
}

function overlap(keys: ReadonlySet<string>, others: ReadonlySet<string>): boolean {
  for (const key of keys) if (others.has(key)) return true
  return false
}

function keyOf({ runtime, target, key }: Member): string {
  return key ?? `${runtime.clientId} ${typeOf(target).keyspace} ${target.name}`
}
