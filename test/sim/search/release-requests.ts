/**
 * Adds release requests to the calls on single locks, and checks whom they reach.
 *
 * The moment at which a call begins in the store cannot be seen from outside. It lies between the call's start and the
 * first sign that its first command was answered: a `wait` event, a lease or a resolved `requestRelease()`. The checks
 * use only those bounds, and the order of the calls within one process.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import type { AcquireOptions, HoldfastEvents, Lease } from '../../../src/index.ts'
import { Operation, type Plan } from './calls.ts'
import { attemptMsOf } from './check-waits.ts'
import { describeCall, type Call } from './history.ts'
import type { Run, Worker } from './run.ts'
import { MAX_AIM_MS, PREEMPTIBLE_LOCKS } from './scenario.ts'

const ROLES = ['none', 'none', 'listens', 'listens', 'asks', 'asks', 'asks', 'stops'] as const
/** How long after the last fault a client may need to reconnect, resend its commands and poll. */
const RECOVERY_MS = 15_000
/** The first polls of a listener whose subscription is not confirmed yet. */
const FIRST_POLLS_MS = 50

interface Participant {
  readonly call: Call
  readonly asks: boolean
  /** The call is known to have begun by this time. */
  begunMs: number
  /** When its holder saw `releaseRequested` abort. */
  reachedMs: number
}

export class ReleaseRequests implements Disposable {
  readonly #run: Run
  readonly #participants: Participant[] = []
  readonly #byHandle = new WeakMap<object, Participant>()
  /** The participant whose `start` event comes next. */
  #starting: Participant | undefined

  constructor(run: Run) {
    this.#run = run
    subscribe('holdfast:acquire:start', this.#onStart)
    subscribe('holdfast:acquire:wait', this.#onWait)
  }

  [Symbol.dispose](): void {
    unsubscribe('holdfast:acquire:start', this.#onStart)
    unsubscribe('holdfast:acquire:wait', this.#onWait)
  }

  /** Makes a request without acquiring, if that is the plan's role. Resolves to whether it was. */
  async stop(worker: Worker, plan: Plan): Promise<boolean> {
    if (roleOf(plan) !== 'stops') return false
    const operation = new Operation(this.#run, worker, { ...plan, waitTimeMs: 0 }, { names: [], share: 0 })
    const participant = this.#add(operation.call, true)
    await operation.perform(`request the release of ${plan.object}`, async () => {
      await worker.holdfast[plan.object as 'lock'](plan.object).requestRelease()
      this.#markBegun(participant)
    })
    return true
  }

  /** Returns the options of an acquire call, which must start in this tick. */
  optionsFor(operation: Operation): AcquireOptions {
    const { plan, call } = operation
    const role = roleOf(plan)
    if (role === 'none') return {}
    operation.log(role)
    call.usesRequests = true
    this.#starting = this.#add(call, role === 'asks')
    // A call that is refused publishes no event.
    queueMicrotask(() => (this.#starting = undefined))
    return role === 'asks' ? { requestRelease: true } : { preemptible: true }
  }

  /** Runs the holder's work, and then keeps the lease until a request that is owed to it has arrived or is overdue. */
  async whileHolding(
    operation: Operation,
    { lease, isRenewed }: { lease: Lease; isRenewed: boolean },
    work: () => Promise<void>,
  ): Promise<void> {
    const { history, scenario } = this.#run
    const holder = this.#participants.find(({ call }) => call === operation.call)
    if (holder === undefined) return work()
    const grantedMs = history.nowMs
    const attemptMs = attemptMsOf(scenario)
    const onReached = () => {
      holder.reachedMs = history.nowMs
      operation.log('is asked to release')
    }
    this.#markBegun(holder)
    if (lease.releaseRequested.aborted) onReached()
    else {
      lease.releaseRequested.addEventListener('abort', onReached)
      if (
        scenario.faults.every(({ kind }) => kind === 'lose messages') &&
        this.#owedMs(holder) < grantedMs - attemptMs
      )
        operation.report('unreached', 'got its lease without the request that came while it waited')
    }
    await work()
    const dueMs = () =>
      scenario.faults.length === 0
        ? Math.max(this.#owedMs(holder), grantedMs) + 3 * attemptMs + FIRST_POLLS_MS
        : Math.max(this.#owedMs(holder), grantedMs, this.#faultsEndMs) + RECOVERY_MS
    const isWaiting = () => holder.reachedMs === Infinity && lease.held
    // After a fault, the request may arrive only with a poll, which a lease that is not renewed need not outlast.
    if (!isRenewed && scenario.faults.length > 0 && isWaiting() && dueMs() < Infinity)
      operation.expectsLoss = true
    while (isWaiting() && dueMs() < Infinity && history.nowMs <= dueMs()) await sleep(5)
    if (isWaiting() ? history.nowMs > dueMs() : holder.reachedMs < Infinity && holder.reachedMs > dueMs())
      operation.report(
        'unreached',
        `did not get the request of ${(this.#owedMs(holder) / 1_000).toFixed(3)} s in time`,
      )
  }

  /**
   * Checks that each call that was asked to release can have been followed by a request. Two calls cannot both have
   * followed the other, so a call that was itself asked counts only once it has been explained.
   */
  checkReached(): void {
    const unexplained = new Set(this.#participants.filter(({ reachedMs }) => reachedMs < Infinity))
    for (let size = Infinity; unexplained.size < size;) {
      size = unexplained.size
      for (const holder of [...unexplained].reverse())
        if (this.#participants.some((other) => !unexplained.has(other) && this.#mayReach(other, holder)))
          unexplained.delete(holder)
    }
    for (const { call, reachedMs } of unexplained)
      this.#run.history.report(
        'misdirected',
        `${describeCall(call)} was asked to release by no later call`,
        reachedMs,
      )
  }

  /** Returns the time by which the first request that must reach the holder had been made. */
  #owedMs({ call, begunMs }: Participant): number {
    const isLater = (other: Call) =>
      other.object === call.object &&
      (other.process === call.process ? other.id > call.id : other.startedMs > begunMs)
    return Math.min(
      ...this.#participants
        .filter((other) => other.asks && isLater(other.call))
        .map((other) => other.begunMs),
    )
  }

  #mayReach({ asks, call, begunMs }: Participant, holder: Participant): boolean {
    if (!asks || call.object !== holder.call.object || call.startedMs > holder.reachedMs) return false
    if (begunMs < Infinity)
      return call.process === holder.call.process
        ? call.id > holder.call.id
        : begunMs >= holder.call.startedMs
    // The request of a failed call may still be on its way.
    const { scenario } = this.#run
    const arrivalMs =
      scenario.faults.length === 0
        ? (call.waitEndedMs ?? Infinity) + 2 * attemptMsOf(scenario)
        : Math.max(call.waitEndedMs ?? 0, this.#faultsEndMs) + RECOVERY_MS
    return arrivalMs >= holder.call.startedMs
  }

  get #faultsEndMs(): number {
    const { history, scenario } = this.#run
    return (
      (history.calls[0]?.startedMs ?? 0) +
      Math.max(
        ...scenario.faults.map(
          ({ atMs, aim, durationMs }) => atMs + (aim === undefined ? 0 : MAX_AIM_MS) + durationMs,
        ),
      )
    )
  }

  #add(call: Call, asks: boolean): Participant {
    const participant = { call, asks, begunMs: Infinity, reachedMs: Infinity }
    this.#participants.push(participant)
    return participant
  }

  #markBegun(participant: Participant | undefined): void {
    if (participant !== undefined)
      participant.begunMs = Math.min(participant.begunMs, this.#run.history.nowMs)
  }

  readonly #onStart = (event: unknown): void => {
    if (this.#starting !== undefined)
      this.#byHandle.set((event as HoldfastEvents['holdfast:acquire:start']).call, this.#starting)
    this.#starting = undefined
  }

  readonly #onWait = (event: unknown): void => {
    this.#markBegun(this.#byHandle.get((event as HoldfastEvents['holdfast:acquire:wait']).call))
  }
}

/** Takes the role from the lower digits of the plan's fraction, so that no other choice of a seed changes. */
function roleOf({ object, fraction }: Plan): (typeof ROLES)[number] {
  const isSupported = PREEMPTIBLE_LOCKS.some((lock) => lock === object)
  return (isSupported ? ROLES[Math.floor(fraction * 2 ** 20) % ROLES.length] : undefined) ?? 'none'
}
