/** Checks exclusion and fencing tokens at the instant of each grant. No other event can make `lease.held` true. */
import { setTimeout as sleep } from 'node:timers/promises'
import { describeCall, type Call, type History, type Hold } from './history.ts'

export class LeaseChecker {
  readonly #history: History
  readonly #watchdogMs: number
  /** The holds that may still be held. */
  readonly #open = new Set<Hold>()
  readonly #highestTokens = new Map<string, number>()
  /** The last forced release of each lock. It may have removed any owner that was granted before `untilMs`. */
  readonly #lastForces = new Map<string, { untilMs: number }>()
  /** The owners that were forced out. A call may need several more round trips before it returns such a grant. */
  readonly #forcedOwners = new Set<string>()

  constructor(history: History, watchdogMs: number) {
    this.#watchdogMs = watchdogMs
    this.#history = history
  }

  onGrant(hold: Hold): void {
    if (!isHeld(hold)) return
    this.#open.add(hold)
    if (this.#wasForced(hold)) return
    for (const name of hold.call.claim.names) this.#checkExclusion(name)
    this.#checkToken(hold)
  }

  /**
   * Runs a forced release, which resolves to the owner that it found. `replyMs` is the longest time that a reply can take to
   * reach a holder.
   */
  async force(name: string, forceRelease: () => Promise<string | undefined>, replyMs: number): Promise<void> {
    const victims = this.#holdsOn(name).filter(({ lease }) => 'signal' in lease)
    const force = { untilMs: Infinity }
    this.#lastForces.set(name, force)
    const owner = await forceRelease()
    if (owner !== undefined) this.#forcedOwners.add(owner)
    force.untilMs = this.#history.nowMs + replyMs
    const checkNoticed = async (hold: Hold) => {
      // A fixed lease is checked as often as a default one is renewed.
      await sleep((hold.isRenewed ? hold.ttlMs : this.#watchdogMs) / 3 + 2 * replyMs)
      if (isHeld(hold))
        this.#history.report('force', `${describeCall(hold.call)} has not noticed the forced release`)
    }
    await Promise.all(victims.map(checkNoticed))
  }

  #holdsOn(name: string): Hold[] {
    for (const hold of this.#open) if (hold.releasedMs !== undefined) this.#open.delete(hold)
    return [...this.#open].filter(({ call }) => call.claim.names.includes(name))
  }

  /** A local hand-off passes an owner on without asking the store, so it is the owner's first grant that counts. */
  #wasForced({ call, lease }: Hold): boolean {
    const force = this.#lastForces.get(call.object)
    if (force === undefined) return false
    if (lease.owner !== undefined && this.#forcedOwners.has(lease.owner)) return true
    return this.#history.holds.some(
      (hold) => hold.grantedMs <= force.untilMs && hold.lease.owner === lease.owner,
    )
  }

  #checkExclusion(name: string): void {
    const candidates = this.#holdsOn(name)
    // Reading `held` can end an expired lease, so read it only where the answer matters.
    if (shareOf(candidates) <= 1) return
    const holders = candidates.filter((hold) => !this.#wasForced(hold) && isHeld(hold))
    if (shareOf(holders) > 1)
      this.#history.report(
        'overlap',
        `'${name}' is held by ${holders.map(({ call }) => describeCall(call)).join(' and ')}`,
      )
  }

  #checkToken({ call, lease: { token } }: Hold): void {
    if (token === undefined) return
    const highest = this.#highestTokens.get(call.object) ?? 0
    // A nested call that gets no answer keeps the current token.
    if (token < highest || (token === highest && call.outer === undefined))
      this.#history.report('token', `${describeCall(call)} has the token ${token}, after ${highest}`)
    this.#highestTokens.set(call.object, Math.max(token, highest))
  }
}

function isHeld({ call: { process }, lease, outlivesProcess }: Hold): boolean {
  return (process.state !== 'killed' || outlivesProcess === true) && process.run(() => lease.held)
}

/** Adds up the shares of the holds. Nested holds share the claim of their outermost call. */
export function shareOf(holds: readonly Hold[]): number {
  const shares = new Map<Call, number>()
  for (const { call } of holds) {
    const outermost = call.outer ?? call
    shares.set(outermost, Math.max(call.claim.share, shares.get(outermost) ?? 0))
  }
  return [...shares.values()].reduce((sum, share) => sum + share, 0)
}
