import type { InfoFields } from '../../../../engine/facts.ts'
import { countReplicas, type ReplicaCounts } from '../../../../engine/replicas.ts'
import { systemClock } from '../../../../util/clock.ts'
import type { ClientAdapter } from '../../clients/adapter.ts'
import { AddressRule } from './address.ts'
import { ClusterWitness } from './cluster.ts'
import { SentinelWitness } from './sentinels.ts'
import { countJoining, type SilentServers, type Testimony, type Witness } from './witness.ts'

/** How long the rule for one address stands in for a witness. The period is long because servers log every refusal. */
const ABSENCE_TTL_MS = 60_000
/** Below `repl-timeout`, after which a primary no longer lists a silent replica. */
const MAX_IDLE_MS = 30_000

/**
 * Counts the replicas that could succeed one primary. The primary cannot tell a dead replica from a promoted one, so its
 * own list may raise that number, but only a witness may lower it.
 */
export class Successors {
  readonly #witness: Witness | undefined
  readonly #addressRule: AddressRule
  readonly #needsAll: boolean
  /** How many replicas the primary has had. Undefined until a witness has answered. */
  #known: number | undefined
  #previous: { readonly online: number; readonly inSync: number; readonly atMs: number } | undefined
  #unconfirmedSinceMs = Infinity
  #absentUntilMs = -Infinity

  /** With `needsAll`, every replica must confirm a write even where there is no witness. */
  constructor(adapter: ClientAdapter, timeoutMs: number, needsAll: boolean) {
    this.#witness = witnessOf(adapter, timeoutMs, () => adapter.onReadonly())
    this.#addressRule = new AddressRule(adapter, timeoutMs, needsAll)
    this.#needsAll = needsAll
  }

  /**
   * Returns how many replicas must confirm a write to the primary, which serves `key` and has just sent `info`. Rejects
   * only with adapter errors.
   */
  async requiredAcks(key: string, info: InfoFields): Promise<number> {
    const counts = countReplicas(info)
    const nowMs = systemClock.now()
    this.#unconfirmedSinceMs =
      counts.inSync < counts.online ? Math.min(this.#unconfirmedSinceMs, nowMs) : Infinity
    const joining = countJoining(counts, nowMs - this.#unconfirmedSinceMs, this.#needsAll)
    const promotable = await this.#countPromotable(key, info, counts)
    if (promotable === undefined) return this.#addressRule.requiredAcks(info, counts, joining)
    // WAIT does not say who confirmed, so any prompt replica could stand in for one that may be promoted.
    return Math.max(counts.prompt + joining, promotable)
  }

  get silent(): SilentServers | undefined {
    return this.#witness?.silent
  }

  close(): void {
    this.#witness?.close?.()
    this.#addressRule.close()
  }

  /** Returns undefined if there is no witness. */
  async #countPromotable(
    key: string,
    info: InfoFields,
    { online, inSync, prompt }: ReplicaCounts,
  ): Promise<number | undefined> {
    const nowMs = systemClock.now()
    if (this.#witness === undefined || nowMs < this.#absentUntilMs) return undefined
    const previous = this.#previous
    this.#previous = { online, inSync, atMs: nowMs }
    const known = Math.max(this.#known ?? 0, inSync)
    // A replica may have joined and been cut off while this process did not look.
    const hasKeptWatch = this.#known !== undefined && nowMs <= (previous?.atMs ?? 0) + MAX_IDLE_MS
    if (hasKeptWatch && prompt === known) {
      this.#witness.silent = undefined
      return this.#accept({ known, promotable: known }, prompt)
    }
    const hasJustLostReplica =
      previous !== undefined && (inSync < previous.inSync || online < previous.online)
    const answer = await this.#witness.ask({ key, info, inSync, prompt, known, hasJustLostReplica })
    // Silence from a witness that has answered before is what a partition looks like, so it writes off nothing.
    if (answer === 'silent' && this.#known !== undefined) return (this.#known = known)
    if (typeof answer === 'string') {
      this.#absentUntilMs = nowMs + ABSENCE_TTL_MS
      this.#witness.close?.()
      return undefined
    }
    return this.#accept(answer, prompt)
  }

  #accept({ known, promotable }: Testimony, prompt: number): number {
    this.#known = Math.max(prompt, known)
    // With every replica prompt, there will be no further question.
    if (prompt >= known) this.#witness?.close?.()
    return promotable
  }
}

/** Returns the witness of one primary, or undefined behind one address. */
export function witnessOf(
  adapter: ClientAdapter,
  timeoutMs: number,
  onReplaced: () => void,
): Witness | undefined {
  if (adapter.cluster) return new ClusterWitness(adapter, timeoutMs)
  const sentinels = adapter.sentinels?.()
  return sentinels && new SentinelWitness(sentinels, timeoutMs, onReplaced)
}
