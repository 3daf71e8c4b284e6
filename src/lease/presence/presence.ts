import { EngineError, newDelivery } from '../../engine/engine.js'
import type { PresenceOperation } from '../../engine/operations.js'
import type { Identity } from '../../identity.js'
import type { Call } from '../commands/call.js'
import type { Commands } from '../commands/commands.js'
import { Lookout } from '../commands/periodic-check.js'
import type { Hold } from '../hold/hold.js'
import { typeOf } from '../targets/target.js'
import { LockCall } from '../waiting/lock-call.js'
import { MOST_ENTRIES, writeCard, type Card, type CardEntry } from '../targets/presence-record.js'

/** The minimum age of a hold or wait on the card, and the interval between checks for changes. */
const LOOK_MS = 1_000
/** The longest that a closing process waits for its card to be removed. */
const LAST_MS = 250

/** What to publish, and where. */
export interface PresenceOptions {
  readonly commands: Commands
  /** If undefined, nothing is published. */
  readonly identity: Identity | undefined
  /** How long a card lasts without a refresh. */
  readonly ttlMs: number
  /** All calls that are under way. */
  readonly calls: () => readonly Call[]
  readonly holds: () => readonly Hold[]
}

/**
 * Publishes this process's card while it holds or waits for anything: with its first call, then every third
 * of the card's TTL, and at most once a second when the holds and waits older than a second change. No lock
 * depends on the card, so failures here are never reported.
 */
export class Presence {
  /** Whether `begin` can be skipped, because publishing is already running or is turned off. */
  known: boolean
  readonly #options: PresenceOptions
  readonly #lookout: Lookout
  /** The last published content, and when it was sent. */
  #told = ''
  #toldAtMs = -Infinity
  #ended = false
  /** The wall-clock start time of each hold and call. */
  readonly #since = new WeakMap<object, number>()

  constructor(options: PresenceOptions) {
    this.#options = options
    this.known = options.identity === undefined
    this.#lookout = new Lookout(options.commands.clock, LOOK_MS, () => this.#look())
  }

  /**
   * Starts publishing, because this process may now hold or wait. Call it only while {@link known} is false.
   */
  begin(): void {
    this.known = true
    this.#lookout.begin()
    const tell = (): void => {
      this.#tellNews()
    }
    // Send after the call's first command, which this write could block while the server accepts no writes.
    if (this.#options.commands.engine.linked === true) setImmediate(tell)
    else tell()
  }

  /** Stops publishing for good and removes the card. Never rejects. */
  async end(): Promise<void> {
    const { identity } = this.#options
    this.known = true
    this.#ended = true
    this.#lookout.close()
    const { commands, ttlMs } = this.#options
    // Do not wait to remove a card that has expired or cannot be reached: its TTL takes care of it.
    const known = commands.clock.now() - this.#toldAtMs < ttlMs && commands.engine.connected !== false
    if (identity !== undefined && known)
      await this.#send({ op: 'presence.end', client: identity.client }, Math.min(commands.timeoutMs, LAST_MS))
  }

  #look(): boolean {
    const { calls, holds } = this.#options
    this.#tellNews()
    this.known = calls().length > 0 || holds().length > 0
    return this.known
  }

  #tellNews(): void {
    const { commands, identity, ttlMs } = this.#options
    if (identity === undefined || this.#ended) return
    const nowMs = commands.clock.now()
    const facts = { ...this.#holding(nowMs), waiting: this.#waiting() }
    const told = writeCard({ identity, at: 0, ...facts })
    if (told === this.#told && nowMs - this.#toldAtMs < ttlMs / 3) return
    this.#told = told
    this.#toldAtMs = nowMs
    const card = writeCard({ identity, at: Math.round(commands.clock.wall()), ...facts })
    void this.#send({ op: 'presence.tell', client: identity.client, card, ttlMs }, commands.timeoutMs)
  }

  /** One entry per lock, so that many waiters for one lock do not crowd out the other locks. */
  #waiting(): readonly CardEntry[] {
    const entries = new Map<string, CardEntry>()
    for (const call of this.#options.calls()) {
      if (!(call instanceof LockCall) || call.parent !== undefined || call.waitedMs < LOOK_MS) continue
      for (const { target } of call.group?.locks ?? [call]) {
        const { name } = target
        const type = typeOf(target).toldAs
        const key = `${type} ${name}`
        // The oldest call comes first.
        const known = entries.get(key)
        if (known === undefined) entries.set(key, { type, name, since: this.#wall(call, call.startedMs) })
        else entries.set(key, { ...known, count: (known.count ?? 1) + 1 })
      }
    }
    return [...entries.values()]
  }

  /** The oldest holds and a count of the rest. Describing thousands would cost as much as renewing them. */
  #holding(nowMs: number): Pick<Card, 'holding' | 'more'> {
    const old = this.#options.holds().filter(({ grantedAtMs }) => nowMs - grantedAtMs >= LOOK_MS)
    const holding = oldestOf(old, MOST_ENTRIES).flatMap((hold) => {
      const [type, name] = [typeOf(hold.target).toldAs, hold.target.name]
      const since = this.#wall(hold, hold.grantedAtMs)
      // Other processes see each permit as a separate owner.
      return isOfMany(hold)
        ? hold.owner.split(',').map((owner) => ({ type, name, owner, since }))
        : { type, name, owner: hold.owner, since }
    })
    const all = old.reduce((sum, hold) => sum + (isOfMany(hold) ? hold.owner.split(',').length : 1), 0)
    return { holding, more: all - holding.length }
  }

  /**
   * Cached, because the clock offset jitters by a millisecond and any apparent change republishes the card.
   */
  #wall(what: object, atMs: number): number {
    const { clock } = this.#options.commands
    const since = this.#since.get(what) ?? Math.round(clock.wall() - clock.now() + atMs)
    this.#since.set(what, since)
    return since
  }

  async #send(operation: PresenceOperation, limitMs: number): Promise<void> {
    const { commands } = this.#options
    try {
      const deadlineMs = commands.clock.now() + limitMs
      await commands.send(operation, newDelivery(), { deadlineMs, keepAlive: false })
    } catch (error) {
      this.#toldAtMs = -Infinity
      // A missing permission will not fix itself. Any other failure is retried at the next check.
      if (error instanceof EngineError && error.kind === 'refused') this.#lookout.close()
    }
  }
}

function isOfMany({ target }: Hold): boolean {
  return typeOf(target).shared !== undefined
}

/** Selects the `most` oldest holds, oldest first. A single pass is much faster than sorting thousands. */
function oldestOf(holds: readonly Hold[], most: number): readonly Hold[] {
  const found: Hold[] = []
  for (const hold of holds) {
    const youngest = found[most - 1]
    if (youngest !== undefined && hold.grantedAtMs >= youngest.grantedAtMs) continue
    const at = found.findIndex(({ grantedAtMs }) => grantedAtMs > hold.grantedAtMs)
    found.splice(at === -1 ? found.length : at, 0, hold)
    if (found.length > most) found.pop()
  }
  return found
}
