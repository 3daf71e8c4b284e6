/** A builder for synthetic histories, which runs the safety checks on them. */
import { judge, judgeSoFar } from '../../../safety/checker.js'
import type { Check } from '../../../safety/findings.js'
import type { CallEvent, Entry, Holder, ProcessEvent, Terms, WorldEvent } from '../../../safety/history.js'
import { overlapsOf } from '../../../safety/overlaps.js'
import { Story } from '../../../safety/story.js'
import { judgedOf, type Thing } from '../../../safety/things.js'

export const LOCK = 'stock'
export const TTL = 1_000
export const A = 'client-a:1'
export const B = 'client-b:1'

type Granted = Extract<CallEvent, { readonly is: 'granted' }>
type Invoked = Extract<CallEvent, { readonly is: 'invoke' }>

/** Builds a history event by event. Times are milliseconds from its start. */
export class Chronicle {
  readonly entries: Entry[] = []
  readonly #things: readonly Thing[]
  readonly #replicated: Pick<Terms, 'acks' | 'replicas' | 'redirects'>

  constructor(
    things: readonly Thing[] = [{ kind: 'lock', name: LOCK }],
    replicated: Pick<Terms, 'acks' | 'replicas' | 'redirects'> = {},
  ) {
    this.#things = things
    this.#replicated = replicated
  }

  call(t: number, call: string, event: CallEvent): this {
    this.entries.push({ t, process: call.split('#')[0] ?? '', call, ...event })
    return this
  }

  process(t: number, process: string, event: ProcessEvent): this {
    this.entries.push({ t, process, ...event })
    return this
  }

  world(t: number, event: WorldEvent): this {
    this.entries.push({ t, process: 'world', ...event })
    return this
  }

  /** Adds a call that is granted at `t`, with the local deadline `until`. */
  grant(t: number, call: string, owner: string, until: number = t + TTL - 12): this {
    return this.take(t, call, { owner, until })
  }

  /** Like `grant`, with any fields of the `invoke` and `granted` events. */
  take(
    t: number,
    call: string,
    { owner, until = t + TTL - 12, ttlMs = TTL, token, ids, ...asked }: Taking,
  ): this {
    this.call(t - 1, call, { is: 'invoke', lock: LOCK, waitMs: null, ...asked })
    return this.call(t, call, { is: 'granted', owner, until, ttlMs, token, ids })
  }

  release(t: number, call: string, outcome = 'released'): this {
    return this.call(t, call, { is: 'release' }).call(t + 1, call, { is: 'released', outcome })
  }

  seen(t: number, owner: string | null, count = 1): this {
    return this.shows(t, owner === null ? [] : [{ field: owner, count }])
  }

  /** Adds a primary's report to the first worker of how many replicas are in sync. */
  counts(t: number, inStep: number): this {
    return this.world(t, { is: 'replicas', seat: 1, way: 0, inStep })
  }

  /** Adds the WAIT reply that follows an owner's grant. `acks` is null for an error. */
  waited(t: number, owner: string, [acks, asked]: readonly [number | null, number]): this {
    return this.world(t, { is: 'waited', seat: 1, way: 0, owners: [owner], asked, acks })
  }

  /** Adds a server snapshot with these holders and this queue. */
  shows(t: number, holders: readonly Holder[], queue?: readonly string[]): this {
    return this.world(t + 0.5, { is: 'seen', from: t, lock: LOCK, holders, queue })
  }

  fault(from: number, to: number, on: string | null = null, fault = 'connections cut'): this {
    const id = this.entries.length
    return this.world(from, { is: 'fault', id, fault, on }).world(to, { is: 'heal', id })
  }

  wrote(t: number, call: string, saw: string, answered: number = t + 1): this {
    return this.call(t - 1, call, { is: 'read', saw })
      .call(t, call, { is: 'write' })
      .call(answered, call, { is: 'wrote' })
  }

  get story(): Story {
    const locks = judgedOf(this.#things)
    const terms = {
      locks,
      longestTtlMs: 5_000,
      commandTimeoutMs: 800,
      renewalReplyMs: 150,
      ...this.#replicated,
    }
    return new Story(
      [...this.entries].sort((a, b) => a.t - b.t),
      terms,
    )
  }

  /** The overlaps in the history. `why` is undefined for an unexplained overlap. */
  get overlaps(): { from: number; to: number; why: string | undefined }[] {
    return overlapsOf(this.story).map(({ from, to, cause }) => ({ from, to, why: cause?.why }))
  }

  /** The names of the checks that fail if the history is treated as incomplete. */
  get found(): Check[] {
    return [...new Set(judgeSoFar(this.story).map(({ check }) => check))]
  }

  /** The names of the checks that fail if the history is treated as complete, except `coverage`. */
  get foundAtEnd(): Check[] {
    const checks = judge(this.story).map(({ check }) => check)
    return [...new Set(checks)].filter((check) => check !== 'coverage')
  }
}

type Taking = Partial<Omit<Invoked, 'is'>> &
  Pick<Granted, 'owner'> &
  Partial<Pick<Granted, 'until' | 'ttlMs' | 'token' | 'ids'>>
