/**
 * After every event, compares the deadline of each lease with the store's expiry. If the deadline is later, a silent
 * network would be enough for a second holder, so this check needs neither that silence nor a rival.
 */
import type { Lease } from '../../../src/index.ts'
import type { Deployment } from './deployments.ts'
import { WRITER_SUFFIX, type Expiries } from './expiries.ts'
import { describeCall, type Hold } from './history.ts'
import type { Run } from './run.ts'
import { hasNetwork } from './scenario.ts'

/** A wall time is so large that it loses the fractions below a microsecond. */
const PRECISION_MS = 0.001

/** The private parts of a lease. Reading `held` or `owner` instead would change what the library does next. */
interface LeaseInternals extends Lease {
  peekRemainingMs(): number
  /** The leases of a multi-lock, or the votes of a red lock. */
  readonly members?: readonly LeaseInternals[]
  /** The owner of several permits is the list of their ids. */
  readonly hold: { readonly owner: string; readonly target: { readonly name: string; readonly type: string } }
}

/** Tickets, the rest of a `minHold` and a plain semaphore's grants are no leases. */
const hasInternals = (lease: object): lease is LeaseInternals => 'peekRemainingMs' in lease

/** Returns the name and the owner of each entry that a lease needs in a store. */
function entriesOf({ members, hold }: LeaseInternals): { name: string; owner: string }[] {
  if (members !== undefined) return members.flatMap(entriesOf)
  const { name, type } = hold.target
  return hold.owner.split(',').map((id) => ({ name, owner: type === 'write' ? id + WRITER_SUFFIX : id }))
}

export class ExpiryChecker {
  readonly #run: Run
  /** The holds that may still be held. */
  readonly #open = new Map<Hold, LeaseInternals>()
  /** What each server had for each name after the last command. Reading it after every event would be slow. */
  readonly #cache = new Map<`${number} ${string}`, Expiries>()

  constructor(run: Run) {
    this.#run = run
  }

  onGrant(hold: Hold): void {
    // A forced release ends a lease in the store, and its holder finds out later.
    const mayBeForced = this.#run.scenario.faults.some(({ kind }) => kind === 'force release')
    if (hasInternals(hold.lease) && !mayBeForced) this.#open.set(hold, hold.lease)
  }

  onCommand(): void {
    this.#cache.clear()
  }

  async check(): Promise<void> {
    // The other stores report no commands.
    if (!hasNetwork(this.#run.scenario.store)) this.#cache.clear()
    for (const [hold, lease] of this.#open) {
      if (hold.releasedMs !== undefined || hold.call.process.state === 'killed') this.#open.delete(hold)
      else await this.#compare(hold, lease)
    }
  }

  async #compare(hold: Hold, lease: LeaseInternals): Promise<void> {
    const promisedMs = this.#promisedMs(hold, lease)
    if (promisedMs === 0 || promisedMs <= (await this.#storedMs(hold, lease))) return
    // A statement that waited for a row lock may have run since the last command arrived.
    this.#cache.clear()
    const storedMs = Math.max(0, await this.#storedMs(hold, lease))
    if (promisedMs <= storedMs) return
    this.#open.delete(hold)
    const text = `counts on ${promisedMs.toFixed(1)} ms more, but the store keeps it for ${storedMs.toFixed(1)} ms`
    hold.call.process.run(() => this.#run.history.report('expiry', `${describeCall(hold.call)} ${text}`))
  }

  /** Returns the true time for which the holder counts on its lease. */
  #promisedMs({ call: { process } }: Hold, lease: LeaseInternals): number {
    const readsHeld = this.#run.scenario.race?.readsHeld === true && process.state === 'running'
    const remainingMs = process.run(() => {
      if (!readsHeld) return lease.peekRemainingMs()
      return lease.held ? Math.max(lease.remaining, PRECISION_MS) : 0
    })
    return remainingMs / process.clockRate
  }

  /** Returns the time until the store ends the lease. */
  async #storedMs({ call }: Hold, lease: LeaseInternals): Promise<number> {
    const { deployments, history } = this.#run
    const nowMs = call.process.simulation.startWallMs + history.nowMs - PRECISION_MS
    if (call.object !== 'redLock') return Math.min(...(await this.#expiriesOn(0, lease))) - nowMs
    // A red lock needs a vote on two of its three servers.
    const votesMs: number[] = []
    for (const index of deployments.keys()) votesMs.push(Math.max(...(await this.#expiriesOn(index, lease))))
    return (votesMs.sort((a, b) => a - b)[1] ?? 0) - nowMs
  }

  /** Returns when one server ends each entry of the lease, or 0 for an entry that it lacks. */
  async #expiriesOn(index: number, lease: LeaseInternals): Promise<number[]> {
    const deployment = this.#run.deployments[index] as Deployment
    const expiriesMs: number[] = []
    for (const { name, owner } of entriesOf(lease)) {
      const expiries = this.#cache.get(`${index} ${name}`) ?? (await deployment.expiriesOf(name))
      this.#cache.set(`${index} ${name}`, expiries)
      expiriesMs.push(expiries.get(owner) ?? 0)
    }
    return expiriesMs
  }
}
