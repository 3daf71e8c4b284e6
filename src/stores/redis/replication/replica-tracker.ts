import type { Clock } from '../../../util/clock.ts'
import { warn } from '../../../diagnostics.ts'
import { newDelivery } from '../../../engine/engine.ts'
import type { InfoFields } from '../../../engine/facts.ts'
import {
  countReplicas,
  hidesReplicas,
  listedReplicas,
  majorityAcks,
  replicaAddresses,
} from '../../../engine/replicas.ts'
import type { ResolvedReplication } from '../../../options/replication-options.ts'
import { RENEWAL_STEP, waitAtMost } from '../../../util/timeouts.ts'
import { AdapterError, passThroughRun, type ClientAdapter, type AckRequirement } from '../clients/adapter.ts'
import { LuaScript } from '../script.ts'
import type { ServerState } from '../server-state.ts'
import { Successors } from './witnesses/successors.ts'

interface ReplicaCount {
  /** How many replicas must acknowledge a write. */
  readonly acks: number
  readonly freshUntilMs: number
}

/** How long a failure waits for the reading that names its cause. */
const EXPLANATION_MS = 250

const NO_OP_SCRIPT = new LuaScript('server/no-op', 'return 1')

const SERVER_IS_REPLICA_MESSAGE =
  'The server is a replica (READONLY): locks cannot be acquired until the client is connected to the primary'

/** Tracks how many replicas each primary has, and derives how many must acknowledge a write. */
export class ReplicaTracker {
  readonly config: ResolvedReplication
  readonly #adapter: ClientAdapter
  readonly #state: ServerState
  readonly #clock: Clock
  readonly #commandTimeoutMs: number
  readonly #replicaCounts = new Map<string, ReplicaCount>()
  readonly #successors = new Map<string, Successors>()
  /** Each primary's replicas when it last had enough, because it no longer lists those that it has lost. */
  readonly #lastReplicas = new Map<string, readonly string[]>()
  readonly #silences = new Map<string, string | undefined>()
  readonly #pendingRefreshes = new Map<string, Promise<void>>()
  /**
   * True if the client's server may have been demoted to a replica. While this flag is set, an acquire that
   * uses WAIT first checks that server's role. The acquire runs on a separate connection, so it would not
   * detect the demotion otherwise.
   */
  #mayBeReplica = false
  #hasWarned = false
  #isClosed = false

  /** `commandTimeoutMs` is how long to wait for a reply, in addition to the WAIT timeout. */
  constructor(
    adapter: ClientAdapter,
    {
      config,
      state,
      clock,
      commandTimeoutMs,
    }: { config: ResolvedReplication; state: ServerState; clock: Clock; commandTimeoutMs: number },
  ) {
    this.config = config
    this.#adapter = adapter
    this.#state = state
    this.#clock = clock
    this.#commandTimeoutMs = commandTimeoutMs
  }

  /** The requirement that a number as `acks` sets. */
  get fixedRequirement(): AckRequirement | undefined {
    return typeof this.config.acks === 'number' ? this.toRequirement(this.config.acks) : undefined
  }

  /**
   * Whether a write on this key needs no acknowledgements, according to the configuration or an up-to-date
   * replica count. Called for every grant.
   */
  needsNoAcks(key: string): boolean {
    const { acks } = this.config
    if (typeof acks === 'number') return acks === 0
    const cachedCount = this.#replicaCounts.get(this.#adapter.primaryOf(key))
    return cachedCount?.acks === 0 && this.#clock.now() < cachedCount.freshUntilMs
  }

  /**
   * Returns the acknowledgements that a grant on this key requires, or undefined if it requires none. Returns
   * `'unknown'` if {@link refresh} must be called first.
   */
  requirementFor(key: string): AckRequirement | undefined | 'unknown' {
    const { acks } = this.config
    const count =
      typeof acks === 'number' ? acks : this.#replicaCounts.get(this.#adapter.primaryOf(key))?.acks
    const requirement = count === undefined ? 'unknown' : this.toRequirement(count)
    // If the server may be a replica, return 'unknown' so that the caller checks its role. An acquire that
    // needs no acknowledgements can skip that check: it uses the client's connection, where a replica would
    // reject it.
    return this.#mayBeReplica && requirement !== undefined ? 'unknown' : requirement
  }

  /** Names the servers that keep writes on this key from being confirmed, if any are known. */
  silenceAt(key: string): string | undefined {
    return this.#silences.get(this.#adapter.primaryOf(key))
  }

  recordConfirmation(key: string): void {
    if (this.#silences.size > 0) this.#silences.delete(this.#adapter.primaryOf(key))
  }

  /** Finds out which servers are to blame that only `acks` replicas have confirmed a write. Never rejects. */
  async explain(key: string, acks: number): Promise<string | undefined> {
    const recorded = this.#state
      .read(key)
      .then(({ primary, info }) => this.#recordSilence(primary, info, acks))
    await waitAtMost(EXPLANATION_MS, recorded, RENEWAL_STEP)
    return this.silenceAt(key)
  }

  /** Whether a write counts as acknowledged although WAIT failed. By default, servers that forbid WAIT must work. */
  excuses(waitError: AdapterError | undefined): boolean {
    return waitError?.kind === 'refused' && this.config.acks === undefined
  }

  /**
   * Whether the cached number of replicas may be out of date and must be refreshed during the next acquire.
   */
  isStale(key: string): boolean {
    const { acks } = this.config
    const hasFixedAckCount = typeof acks === 'number'
    // With a fixed `acks`, the number of replicas is not needed, but the INFO query still serves to detect
    // that the primary has been demoted. The query is skipped only if `acks` is 0, or in a cluster, where the
    // client finds the new primary itself.
    if (hasFixedAckCount && (acks === 0 || this.#adapter.cluster)) return false
    const count = this.#replicaCounts.get(this.#adapter.primaryOf(key))
    return count === undefined ? hasFixedAckCount : this.#clock.now() >= count.freshUntilMs
  }

  /**
   * Reads the replica count of a key's primary. Concurrent callers share one INFO. Rejects only with adapter
   * errors.
   */
  refresh(key: string): Promise<void> {
    const primary = this.#adapter.primaryOf(key)
    return this.#pendingRefreshes.getOrInsertComputed(primary, () =>
      this.#readReplicaCount(key, primary).finally(() => this.#pendingRefreshes.delete(primary)),
    )
  }

  /** Discards the cached count for a key's primary, e.g. after too few replicas acknowledged a grant. */
  invalidate(key: string): void {
    this.#replicaCounts.delete(this.#adapter.primaryOf(key))
  }

  /**
   * Records that the client's server may be a replica. Ignored in a cluster, whose client finds the new
   * primary itself.
   */
  suspectReplica(): void {
    this.#mayBeReplica = !this.#adapter.cluster
  }

  /**
   * Queries whether the client's server is currently a replica. Must not be used in a cluster. Never rejects.
   */
  isOnReplica(): Promise<boolean> {
    return this.refresh('').then(() => false, isReplicaError)
  }

  /** Closes the connections to the Sentinels. */
  close(): void {
    this.#isClosed = true
    for (const successors of this.#successors.values()) successors.close()
  }

  async #readReplicaCount(key: string, primary: string): Promise<void> {
    const needsReplicaCount = typeof this.config.acks === 'string'
    const { info, refusal, freshUntilMs } = await this.#state.read(key)
    // Managed services may forbid INFO. In that case, assume that there are no replicas. Throw instead if
    // the user chose an `acks` value that depends on the number of replicas, such as 'majority'.
    if (refusal !== undefined && needsReplicaCount) throw refusal
    // The server has been demoted, so discard its replica count. The count does not apply to the new
    // primary, even if that has the same address.
    if (info.get('role') === 'slave') {
      this.invalidate(key)
      this.suspectReplica()
      this.#adapter.onReadonly()
      if (this.#adapter.cluster) this.#provokeRedirection(key)
      throw new AdapterError(SERVER_IS_REPLICA_MESSAGE, { kind: 'unavailable', outcome: 'not-applied' })
    }
    if (needsReplicaCount && hidesReplicas(info)) this.#warnOfHiddenReplicas()
    const acks = await this.#requiredAcks(key, primary, info)
    this.#mayBeReplica = false
    const { prompt } = countReplicas(info)
    if (prompt < acks) this.#recordSilence(primary, info, prompt)
    else this.#lastReplicas.set(primary, replicaAddresses(info))
    this.#replicaCounts.set(primary, { acks, freshUntilMs })
  }

  /** WAIT does not say who confirmed, but those are the `acks` replicas that are furthest ahead. */
  #recordSilence(primary: string, info: InfoFields, acks: number): void {
    const listed = replicaAddresses(info)
    const witness = this.#successors.get(primary)?.silent
    const replicas = new Set([
      ...listed,
      ...(this.#lastReplicas.get(primary) ?? []),
      ...(witness?.replicas ?? []),
    ])
    const names = [
      ...[...replicas].slice(Math.min(acks, listed.length)).map((address) => `replica ${address}`),
      ...(witness?.sentinels ?? []).map((address) => `Sentinel ${address}`),
    ]
    this.#silences.set(primary, names.length === 0 ? undefined : `silent or behind: ${names.join(', ')}`)
  }

  /** A cluster's client learns of a failover from MOVED, which INFO never gets. */
  #provokeRedirection(key: string): void {
    const call = { script: NO_OP_SCRIPT, keys: [key], args: [] }
    this.#adapter.run(call, passThroughRun(newDelivery())).catch(() => undefined)
  }

  #requiredAcks(key: string, primary: string, info: InfoFields): number | Promise<number> {
    const { acks } = this.config
    if (typeof acks === 'number') return acks
    if (acks === 'any') return Math.min(1, listedReplicas(info).online)
    if (acks === 'majority') return majorityAcks(listedReplicas(info).online)
    // Without INFO, nothing shows which of the replicas that a witness names are there.
    if (info.size === 0) return 0
    const successors = this.#successors.getOrInsertComputed(
      primary,
      () => new Successors(this.#adapter, this.#commandTimeoutMs, acks === 'all'),
    )
    return successors.requiredAcks(key, info).finally(() => {
      // Work that outlasts `close()` must leave no connection behind.
      if (this.#isClosed) successors.close()
    })
  }

  /** This is no error, because programs with this setting have always been granted their locks. */
  #warnOfHiddenReplicas(): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    warn(
      'HOLDFAST_REPLICAS_HIDDEN',
      `replication.acks is '${String(this.config.acks)}', but the server or proxy does not list its replicas in INFO. Grants wait for none, so a failover can lose locks. If it has replicas and accepts WAIT, set acks to a number.`,
    )
  }

  /** Returns the requirement of `acks` acknowledgements, or undefined for 0. */
  toRequirement(acks: number): AckRequirement | undefined {
    const { timeoutMs } = this.config
    return acks === 0 ? undefined : { acks, timeoutMs, responseTimeoutMs: timeoutMs + this.#commandTimeoutMs }
  }
}

/** Whether a count failed because the client's server is a replica. */
export function isReplicaError(error: unknown): boolean {
  return error instanceof AdapterError && error.message === SERVER_IS_REPLICA_MESSAGE
}
