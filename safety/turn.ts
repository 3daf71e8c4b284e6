/** Runs and records one operation of a caller: acquire, use the protected resource, release. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { AcquireOptions, GuardedValue, Lease } from '../src/index.js'
import type { CallEvent } from './history.js'
import { now } from './journal.js'
import { briefPlan, type Plan } from './plan.js'
import type { Random } from './random.js'
import type { Store } from './store.js'
import { codeOf, tokenOf, Visit } from './visit.js'
import { idsOf, membersIn, type Way } from './ways.js'

/** The dependencies that all callers of a worker share. */
export interface Kit {
  readonly random: Random
  readonly store: Store
  /** Returns the fence-protected value of a fenced lock. */
  guarded(name: string): GuardedValue
  readonly watchdogMs: number
  readonly leases: Leases
  newCall(): string
  tell(call: string, event: CallEvent, t?: number): void
}

/** The lease that encloses a nested operation. */
interface Around {
  readonly call: string
  readonly lease: Lease
  readonly way: Way
  /** Whether the nested code runs inside the lease's `using` callback. */
  readonly scoped: boolean
}

const STEP_MS = 15

/** The currently held leases by owner, for diagnostics events that name only an owner. */
export class Leases {
  readonly #held = new Map<string, Map<string, Lease>>()

  add(call: string, lease: Lease): void {
    const calls = this.#held.get(lease.owner) ?? new Map<string, Lease>()
    this.#held.set(lease.owner, calls.set(call, lease))
  }

  remove(call: string, { owner }: Lease): void {
    const calls = this.#held.get(owner)
    calls?.delete(call)
    if (calls?.size === 0) this.#held.delete(owner)
  }

  of({ owner }: { readonly owner: string }): readonly [string, Lease][] {
    return [...(this.#held.get(owner) ?? [])]
  }
}

/** Returns the local deadline if the lease is held. The clock is read first, so the result is never too late. */
function deadlineOf(lease: Lease): number | undefined {
  const at = now()
  const { remaining } = lease
  return remaining > 0 ? at + remaining : undefined
}

/** Records the lease's current deadline if it is still held, and returns whether it is. */
export function tellUntil(kit: Kit, call: string, lease: Lease): boolean {
  const until = deadlineOf(lease)
  if (until !== undefined) kit.tell(call, { is: 'until', until })
  return until !== undefined
}

/** Runs one operation according to `plan`. Errors are recorded, so the promise never rejects. */
export async function takeTurn(kit: Kit, way: Way, plan: Plan, around?: Around): Promise<void> {
  const call = kit.newCall()
  const turn = new Turn(kit, { call, way, plan, around })
  kit.tell(call, {
    is: 'invoke',
    lock: way.name,
    waitMs: waitOf(plan) ?? null,
    abortMs: plan.abortMs,
    parent: around?.call,
    side: way.side,
    permits: way.permits,
    ...marksOf(plan),
    final: plan.final,
  })
  try {
    await turn.take(optionsOf(way, plan, around))
  } catch (error) {
    turn.failed(error)
  }
}

function waitOf({ how, waitMs }: Plan): number | undefined {
  return how === 'try' ? (waitMs ?? 0) : waitMs
}

function marksOf({ minHoldMs, leaseMs }: Plan): { keeps: true | undefined; leased: true | undefined } {
  return {
    keeps: minHoldMs === undefined ? undefined : true,
    leased: leaseMs === undefined ? undefined : true,
  }
}

function optionsOf(
  way: Way,
  { waitMs, leaseMs, minHoldMs, abortMs }: Plan,
  around: Around | undefined,
): AcquireOptions {
  return {
    waitTime: waitMs,
    leaseTime: leaseMs,
    minHold: minHoldMs,
    signal: abortMs === undefined ? undefined : AbortSignal.timeout(abortMs),
    within: around === undefined || around.scoped || around.way.name !== way.name ? undefined : around.lease,
  }
}

/** A lease as the history records it. A multi-lock has one for itself and one for each member. */
interface Part {
  readonly call: string
  /** The name of the lock in the history. */
  readonly name: string
  readonly lease: Lease
}

interface TurnParts {
  readonly call: string
  readonly way: Way
  readonly plan: Plan
  readonly around: Around | undefined
}

class Turn {
  readonly #kit: Kit
  readonly #parts: TurnParts
  /** The granted lease, followed by those of its members. Empty before the grant. */
  #granted: readonly Part[] = []

  constructor(kit: Kit, parts: TurnParts) {
    this.#kit = kit
    this.#parts = parts
  }

  async take(options: AcquireOptions): Promise<void> {
    const { taking } = this.#parts.way
    switch (this.#parts.plan.how) {
      case 'using':
        await taking.using(options, (lease) => this.#section(lease, true))
        this.#released('ended')
        break
      case 'acquire':
        await this.#bare(await taking.acquire(options))
        break
      case 'try': {
        const lease = await taking.tryAcquire(options)
        if (lease === null) this.#kit.tell(this.#parts.call, { is: 'refused', why: 'busy' })
        else await this.#bare(lease)
      }
    }
  }

  failed(error: unknown): void {
    const why = nameOf(error)
    if (this.#granted.length > 0) this.#released(why)
    else this.#kit.tell(this.#parts.call, { is: 'refused', why })
  }

  async #bare(lease: Lease): Promise<void> {
    await this.#section(lease, false)
    this.#released(await lease.release())
  }

  #released(outcome: string): void {
    this.#tellAll({ is: 'released', outcome })
  }

  /**
   * Runs the critical section. It records the `release` event last, because the caller releases right after it
   * returns.
   */
  async #section(lease: Lease, scoped: boolean): Promise<void> {
    const { around, plan } = this.#parts
    this.#begin(lease)
    for (const part of this.#granted) this.#kit.leases.add(part.call, part.lease)
    try {
      if (around === undefined) await this.#onResources(lease, () => this.#work(lease, scoped))
      else await this.#hold(lease, plan.holdMs)
    } finally {
      for (const part of this.#granted) this.#kit.leases.remove(part.call, part.lease)
      this.#tellAll({ is: 'release' })
    }
  }

  #begin(lease: Lease): void {
    const { call, way, plan, around } = this.#parts
    const members = membersIn(lease).map((member, i) => ({
      call: `${call}/${String(i + 1)}`,
      name: member.lock,
      lease: member,
    }))
    this.#granted = [{ call, name: way.name, lease }, ...members]
    for (const { call: part, name } of members)
      this.#kit.tell(part, {
        ...{ is: 'invoke', lock: name, waitMs: waitOf(plan) ?? null, whole: call, parent: around?.call },
        ...marksOf(plan),
      })
    for (const part of this.#granted) this.#tellGranted(part)
    const told = (): void => {
      // The members of a lost multi-lock may stay held for a while, but the caller no longer relies on them.
      for (const part of this.#granted) this.#kit.leases.remove(part.call, part.lease)
      this.#tellAll({ is: 'lost', reason: reasonOf(lease.signal) })
    }
    if (lease.signal.aborted) told()
    else lease.signal.addEventListener('abort', told)
  }

  #tellGranted({ call, lease }: Part): void {
    const { leaseMs: ttlMs = this.#kit.watchdogMs } = this.#parts.plan
    const at = now()
    const { owner, remaining } = lease
    this.#kit.tell(
      call,
      { is: 'granted', owner, until: at + remaining, ttlMs, token: tokenOf(lease), ids: idsOf(lease) },
      at,
    )
  }

  /** Runs `work` while using the lock's protected resource, or those of all members of a multi-lock. */
  async #onResources(lease: Lease, work: () => Promise<void>): Promise<void> {
    const visits = this.#parts.way.alone ? this.#visits(lease) : []
    for (const visit of visits) await visit.enter()
    await work()
    for (const visit of visits) await visit.leave()
  }

  #visits(lease: Lease): Visit[] {
    const { kind } = this.#parts.way
    const own = this.#granted.length > 1 ? this.#granted.slice(1) : this.#granted
    return own.map(
      ({ call, name }) =>
        new Visit({
          ...{ call, name, lease, store: this.#kit.store },
          guarded: kind === 'fenced' ? this.#kit.guarded(name) : undefined,
          tell: (event) => {
            this.#kit.tell(call, event)
          },
        }),
    )
  }

  async #work(lease: Lease, scoped: boolean): Promise<void> {
    const { plan, call, way } = this.#parts
    await this.#hold(lease, plan.holdMs / 2)
    if (plan.extendMs !== undefined) await this.#extend(lease, plan.extendMs)
    for (let inner = 0; inner < plan.nested; inner++) {
      const { way: next, waitMs } = this.#kit.random.pick(way.inner)
      const brief = briefPlan(scoped ? 'using' : 'acquire', waitMs, this.#kit.random.between(0, 30))
      await takeTurn(this.#kit, next, brief, { call, lease, way, scoped })
    }
    await this.#hold(lease, plan.holdMs / 2)
  }

  /** Holds the lease for `ms` or until it is lost, recording its deadline periodically. */
  async #hold(lease: Lease, ms: number): Promise<void> {
    const endAt = now() + ms
    while (now() < endAt) {
      await sleep(Math.min(STEP_MS, endAt - now()))
      if (!this.#tellUntil()) return
    }
  }

  async #extend(lease: Lease, ttlMs: number): Promise<void> {
    this.#tellAll({ is: 'extend', ttlMs })
    try {
      await lease.extend(ttlMs)
    } catch {
      // The lease's own state shows whether it is still held.
    }
    this.#tellUntil()
  }

  #tellUntil(): boolean {
    const [whole, ...members] = this.#granted
    if (whole === undefined || !tellUntil(this.#kit, whole.call, whole.lease)) return false
    for (const { call, lease } of members) {
      // Losing one member ends the whole multi-lock, although other members may last a moment longer.
      if (whole.lease.signal.aborted) return false
      tellUntil(this.#kit, call, lease)
    }
    return true
  }

  #tellAll(event: CallEvent): void {
    for (const { call } of this.#granted) this.#kit.tell(call, event)
  }
}

function nameOf(error: unknown): string {
  return codeOf(error) ?? (error instanceof Error ? error.name : String(error))
}

function reasonOf({ reason }: AbortSignal): string {
  const why: unknown = reason
  return typeof why === 'object' && why !== null && 'reason' in why ? String(why.reason) : nameOf(why)
}
