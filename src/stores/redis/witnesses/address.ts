/**
 * The rule for one address, which applies wherever there is no other witness. Nobody can write off a replica here. But
 * whoever promotes one also moves the address, so a new connection shows whether that has happened.
 */
import type { InfoFields } from '../../../engine/facts.js'
import { majorityAcks, type ReplicaCounts } from '../../../engine/replicas.js'
import { systemClock } from '../../../util/clock.js'
import { isError } from '../../../util/errors.js'
import { withTimeout } from '../../../util/timeouts.js'
import { AdapterError, type ClientAdapter } from '../clients/adapter.js'
import { replyCode } from '../clients/errors.js'
import { normalise, parseInfoFields } from '../clients/replies.js'
import { isRefusal } from '../clients/shared/connecting.js'
import { countJoining } from './witness.js'

/** How long a check of the address is trusted. */
const ADDRESS_TTL_MS = 4_000

/** What this process has seen of the server so far. */
export interface AddressHistory {
  /** Whether any earlier reading listed a replica. Undefined before the first. */
  readonly hasSeenReplica: boolean | undefined
  /** For how long the readings have listed a replica that has confirmed nothing. */
  readonly unconfirmedMs: number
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
  { hasSeenReplica, unconfirmedMs }: AddressHistory,
): AddressVerdict {
  // The backlog exists for an hour after the last replica has left, but also after a backup.
  const mayHaveLostReplica = hasSeenReplica !== false && info.get('repl_backlog_active') === '1'
  return {
    replicas: counts.inSync + countJoining(counts, unconfirmedMs),
    mustCheckAddress: counts.prompt === 0 && mayHaveLostReplica,
  }
}

/** Follows one primary by the rule for one address. */
export class AddressRule {
  readonly #adapter: ClientAdapter
  readonly #timeoutMs: number
  readonly #needsAll: boolean
  #hasSeenReplica: boolean | undefined
  #trustedUntilMs = -Infinity

  /** With `needsAll`, every replica must confirm a write, and not only a majority of the servers. */
  constructor(adapter: ClientAdapter, timeoutMs: number, needsAll: boolean) {
    this.#adapter = adapter
    this.#timeoutMs = timeoutMs
    this.#needsAll = needsAll
  }

  /** Rejects with {@link AdapterError} if the server may have been replaced. */
  async requiredAcks(info: InfoFields, counts: ReplicaCounts, unconfirmedMs: number): Promise<number> {
    const nowMs = systemClock.now()
    const { replicas, mustCheckAddress } = judgeAddress(info, counts, {
      hasSeenReplica: this.#hasSeenReplica,
      unconfirmedMs,
    })
    // A cluster's client connects to each node's own address, which never moves.
    if (mustCheckAddress && !this.#adapter.cluster && nowMs >= this.#trustedUntilMs) {
      await this.#checkAddress(info)
      this.#trustedUntilMs = nowMs + ADDRESS_TTL_MS
    }
    this.#hasSeenReplica ||= counts.online > 0
    return this.#needsAll ? replicas : majorityAcks(replicas)
  }

  async #checkAddress(info: InfoFields): Promise<void> {
    let reached: InfoFields
    try {
      reached = await this.#readOverNewConnection()
    } catch (cause) {
      // A server that is full or refuses the login is within reach, which is all that can be known.
      if (isFull(info) || isRefusal(cause) || replyCode(cause) !== undefined) return
      throw replacedError(
        `a new connection to its address failed (${isError(cause) ? cause.message : String(cause)})`,
        cause,
      )
    }
    if (reached.get('master_replid') === info.get('master_replid')) return
    this.#adapter.onReadonly()
    throw replacedError('its address now leads to another server')
  }

  async #readOverNewConnection(): Promise<InfoFields> {
    const connection = this.#adapter.openPrimary('')
    try {
      const reply = connection.ready.then(() => connection.command(['INFO', 'replication']))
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
