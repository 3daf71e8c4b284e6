/**
 * The rule for one address, which applies wherever there is no other witness. Nobody can write off a replica here. But
 * whoever promotes one also moves the address, so a new connection shows whether that has happened.
 */
import type { InfoFields } from '../../../../engine/facts.ts'
import { listedReplicas, majorityAcks, type ReplicaCounts } from '../../../../engine/replicas.ts'
import { systemClock } from '../../../../util/clock.ts'
import { Connector, whenReady, type Open } from '../../../../util/connector.ts'
import { isError } from '../../../../util/errors.ts'
import { withTimeout } from '../../../../util/timeouts.ts'
import { AdapterError, type ClientAdapter } from '../../clients/adapter.ts'
import { replyCode } from '../../clients/errors.ts'
import { normalise, parseInfoFields } from '../../clients/replies.ts'
import { isRefusal } from '../../clients/shared/connecting.ts'
import { peersToBlockElection } from './witness.ts'

/** How long a check of the address is trusted. */
const ADDRESS_TTL_MS = 4_000
/** Redis's default `repl-timeout`. Replicas whose links are reset count for as long as silent ones do. */
const CUT_OFF_MS = 60_000

/** What this process has seen of the server so far. */
export interface AddressHistory {
  /** Whether any earlier reading listed a replica. Undefined before the first. */
  readonly hasSeenReplica: boolean | undefined
  /** How many replicas count although they have confirmed nothing yet. */
  readonly joining: number
}

/** What the rule for one address demands of a write. */
export interface AddressVerdict {
  /** How many replicas could confirm it. */
  readonly replicas: number
  /** Whether a new connection must reach the same server, because a lost replica may have been promoted. */
  readonly mustCheckAddress: boolean
}

/** Applies the rule for one address to a primary's answer to INFO. */
export function judgeAddress(
  info: InfoFields,
  counts: ReplicaCounts,
  { hasSeenReplica, joining }: AddressHistory,
): AddressVerdict {
  // A restart erases the backlog, and not every server reports one. So it stands in only for a history.
  const mayHaveLostReplica = hasSeenReplica ?? info.get('repl_backlog_active') === '1'
  return {
    replicas: counts.inSync + joining,
    mustCheckAddress: counts.prompt === 0 && mayHaveLostReplica,
  }
}

/** Follows one primary by the rule for one address. */
export class AddressRule {
  readonly #adapter: ClientAdapter
  readonly #timeoutMs: number
  readonly #needsAll: boolean
  #hasSeenReplica: boolean | undefined
  /** When the server `#serverId` last had each number of prompt replicas. */
  readonly #promptAtMs = new Map<number, number>()
  #serverId: string | undefined
  #trustedUntilMs = -Infinity
  /** The `master_replid` that the last check expected. */
  #expectedId: string | undefined
  /** A lookup or login may take longer than a command. The check then goes on, and serves the next call. */
  readonly #connector = new Connector<InfoFields>((reached) => {
    if (reached.get('master_replid') === this.#expectedId) this.#trust()
  })

  /** With `needsAll`, every replica must confirm a write, and not only a majority of the servers. */
  constructor(adapter: ClientAdapter, timeoutMs: number, needsAll: boolean) {
    this.#adapter = adapter
    this.#timeoutMs = timeoutMs
    this.#needsAll = needsAll
  }

  /** Rejects with {@link AdapterError} if the server may have been replaced. */
  async requiredAcks(info: InfoFields, counts: ReplicaCounts, joining: number): Promise<number> {
    if (counts.online > 0) this.#hasSeenReplica = true
    const floor = this.#floorOf(info, counts)
    const history = { hasSeenReplica: this.#hasSeenReplica, joining }
    const { replicas, mustCheckAddress } = judgeAddress(info, counts, history)
    // A cluster's client connects to each node's own address, which never moves.
    if (mustCheckAddress && !this.#adapter.cluster && systemClock.now() >= this.#trustedUntilMs) {
      await this.#checkAddress(info)
      this.#trust()
    }
    this.#hasSeenReplica ??= false
    return Math.max(floor, this.#needsAll ? replicas : majorityAcks(replicas))
  }

  /** Ends a check that is overdue. */
  close(): void {
    this.#connector.stopOverdue()
  }

  /** Replicas that have left may elect a successor, unless enough of the last minute's replicas still follow this server. */
  #floorOf(info: InfoFields, { prompt }: ReplicaCounts): number {
    const nowMs = systemClock.now()
    if (info.get('master_replid') !== this.#serverId) this.#promptAtMs.clear()
    this.#serverId = info.get('master_replid')
    this.#promptAtMs.set(prompt, nowMs)
    const recent = [...this.#promptAtMs].filter(([, atMs]) => nowMs < atMs + CUT_OFF_MS)
    const needed = peersToBlockElection(Math.max(...recent.map(([count]) => count)))
    const { online, syncing } = listedReplicas(info)
    return online + syncing.length < needed ? needed : 0
  }

  #trust(): void {
    this.#trustedUntilMs = systemClock.now() + ADDRESS_TTL_MS
    this.#hasSeenReplica ??= false
  }

  async #checkAddress(info: InfoFields): Promise<void> {
    this.#expectedId = info.get('master_replid')
    let reached: InfoFields
    try {
      reached = await this.#connector.connect(this.#readOverNewConnection, this.#timeoutMs, true)
    } catch (cause) {
      // A server that is full or refuses the login is within reach, which is all that can be known.
      if (isFull(info) || isRefusal(cause) || replyCode(cause) !== undefined) return
      throw replacedError(
        `a new connection to its address failed (${isError(cause) ? cause.message : String(cause)})`,
        cause,
      )
    }
    if (reached.get('master_replid') === this.#expectedId) return
    this.#adapter.onReadonly()
    throw replacedError('its address now leads to another server')
  }

  readonly #readOverNewConnection: Open<InfoFields> = async (signal, limitMs) => {
    const connection = await whenReady(() => this.#adapter.openPrimary(''))(signal, limitMs)
    try {
      const reply = connection.command(['INFO', 'replication'])
      return parseInfoFields(normalise(await withTimeout(this.#timeoutMs, reply, false)))
    } finally {
      connection.close()
    }
  }
}

/** A full server hangs up at once, so a client may see a broken pipe or a failed TLS handshake instead of its reason. */
function isFull(info: InfoFields): boolean {
  return Number(info.get('connected_clients')) >= Number(info.get('maxclients'))
}

function replacedError(reason: string, cause?: unknown): AdapterError {
  return new AdapterError(
    `The server has lost its replicas and may have been replaced: ${reason}. ` +
      "Reconnect the client to the current primary. If nothing can replace this server, set replication.acks to 'majority'",
    { kind: 'unavailable', outcome: 'not-applied', cause },
  )
}
