/** A builder for synthetic histories, which runs the safety checks on them. */
import { checkHistory, checkPartialHistory } from '../../../safety/checks/checker.ts'
import type { Check } from '../../../safety/checks/findings.ts'
import type {
  CallEvent,
  Entry,
  Holder,
  ProcessEvent,
  RunConfig,
  CoordinatorEvent,
} from '../../../safety/history/events.ts'
import { overlapsOf } from '../../../safety/checks/overlaps.ts'
import { History } from '../../../safety/history/history.ts'
import { withMembers, type LockSpec } from '../../../safety/workloads/lock-specs.ts'

export const LOCK = 'stock'
export const TTL = 1_000
export const A = 'client-a:1'
export const B = 'client-b:1'

type Granted = Extract<CallEvent, { readonly is: 'granted' }>
type Invoked = Extract<CallEvent, { readonly is: 'invoke' }>

/** Builds a history event by event. Times are milliseconds from its start. */
export class Scenario {
  readonly entries: Entry[] = []
  readonly #specs: readonly LockSpec[]
  readonly #config: Partial<RunConfig>

  constructor(specs: readonly LockSpec[] = [{ kind: 'lock', name: LOCK }], config: Partial<RunConfig> = {}) {
    this.#specs = specs
    this.#config = config
  }

  call(t: number, call: string, event: CallEvent): this {
    this.entries.push({ t, process: call.split('#')[0] ?? '', call, ...event })
    return this
  }

  process(t: number, process: string, event: ProcessEvent): this {
    this.entries.push({ t, process, ...event })
    return this
  }

  coordinator(t: number, event: CoordinatorEvent): this {
    this.entries.push({ t, process: 'world', ...event })
    return this
  }

  /** Adds a call that is granted at `t`, with the local deadline `until`. */
  grant(t: number, call: string, owner: string, until: number = t + TTL - 12): this {
    return this.grantWith(t, call, { owner, until })
  }

  /** Like `grant`, with any fields of the `invoke` and `granted` events. */
  grantWith(
    t: number,
    call: string,
    { owner, until = t + TTL - 12, ttlMs = TTL, token, ids, ...asked }: GrantOptions,
  ): this {
    this.call(t - 1, call, { is: 'invoke', lock: LOCK, waitMs: null, ...asked })
    return this.call(t, call, { is: 'granted', owner, until, ttlMs, token, ids })
  }

  release(t: number, call: string, outcome = 'released'): this {
    return this.call(t, call, { is: 'release' }).call(t + 1, call, { is: 'released', outcome })
  }

  seen(t: number, owner: string | null, count = 1): this {
    return this.snapshot(t, owner === null ? [] : [{ field: owner, count }])
  }

  /** Adds a primary's report to the first worker of how many replicas are in sync. */
  replicaCount(t: number, inStep: number): this {
    return this.coordinator(t, { is: 'replicas', seat: 1, way: 0, inStep })
  }

  /** Adds the WAIT reply that follows an owner's grant. `acks` is null for an error. */
  waited(t: number, owner: string, [acks, asked]: readonly [number | null, number]): this {
    return this.coordinator(t, { is: 'waited', seat: 1, way: 0, owners: [owner], asked, acks })
  }

  /** Adds a server snapshot with these holders and this queue. */
  snapshot(t: number, holders: readonly Holder[], queue?: readonly string[]): this {
    return this.coordinator(t + 0.5, { is: 'seen', from: t, lock: LOCK, holders, queue })
  }

  fault(from: number, to: number, on: string | null = null, fault = 'connections cut'): this {
    const id = this.entries.length
    return this.coordinator(from, { is: 'fault', id, fault, on }).coordinator(to, { is: 'heal', id })
  }

  wrote(t: number, call: string, saw: string, answered: number = t + 1): this {
    return this.call(t - 1, call, { is: 'read', saw })
      .call(t, call, { is: 'write' })
      .call(answered, call, { is: 'wrote' })
  }

  get history(): History {
    const locks = withMembers(this.#specs)
    const config = {
      locks,
      watchdogMs: TTL,
      longestTtlMs: 5_000,
      commandTimeoutMs: 800,
      renewalReplyMs: 150,
      ...this.#config,
    }
    return new History(
      [...this.entries].sort((a, b) => a.t - b.t),
      config,
    )
  }

  /** The overlaps in the history. `why` is undefined for an unexplained overlap. */
  get overlaps(): { from: number; to: number; why: string | undefined }[] {
    return overlapsOf(this.history).map(({ from, to, cause }) => ({ from, to, why: cause?.why }))
  }

  /** The names of the checks that fail if the history is treated as incomplete. */
  get failedChecks(): Check[] {
    return [...new Set(checkPartialHistory(this.history).map(({ check }) => check))]
  }

  /** The names of the checks that fail if the history is treated as complete, except `coverage`. */
  get failedChecksAtEnd(): Check[] {
    const checks = checkHistory(this.history).map(({ check }) => check)
    return [...new Set(checks)].filter((check) => check !== 'coverage')
  }
}

type GrantOptions = Partial<Omit<Invoked, 'is'>> &
  Pick<Granted, 'owner'> &
  Partial<Pick<Granted, 'until' | 'ttlMs' | 'token' | 'ids'>>
