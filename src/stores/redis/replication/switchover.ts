import { newDelivery, recordNoEffect, type Delivery } from '../../../engine/delivery.ts'
import { EngineError } from '../../../engine/engine.ts'
import { replyCode } from '../clients/errors.ts'
import type { ScriptRunner } from '../handlers/script-runner.ts'
import type { ReplicaTracker } from './replica-tracker.ts'
import { ScriptSender, type ScriptRouter } from '../script-sender.ts'

interface SwitchoverOptions {
  readonly clientRunner: ScriptRunner
  /**
   * Tracks the server's replicas and role. Undefined if locks are never acquired over the dedicated
   * connection.
   */
  readonly replication: ReplicaTracker | undefined
  /** How long to wait for a reply on the dedicated connection. */
  readonly commandTimeoutMs: number
}

type SendOperation<R> = (runner: ScriptRunner, delivery: Delivery) => Promise<R>

/**
 * The script results that mean "owner or permit not found". A replica can return these instead of a READONLY
 * error, because the script may have had nothing to write.
 */
const NOT_FOUND_OUTCOMES: ReadonlySet<unknown> = new Set(['gone', 'taken', 'lost', 'none'])

/**
 * Resends lock operations to the new primary after a switchover, while the user's client is still connected
 * to the old primary.
 *
 * Confirmed writes use Holdfast's dedicated connection, which may already lead to the new primary. Without this
 * fallback, their locks could not be checked or released, and would stay held until they expire.
 */
export class SwitchoverFallback {
  readonly #clientRunner: ScriptRunner
  readonly #dedicatedRunner: ScriptRunner
  readonly #replicaTracker: ReplicaTracker | undefined

  constructor(router: ScriptRouter, { clientRunner, replication, commandTimeoutMs }: SwitchoverOptions) {
    const noAcksRequired = { acks: 0, timeoutMs: 1, responseTimeoutMs: commandTimeoutMs }
    this.#clientRunner = clientRunner
    this.#replicaTracker = replication
    this.#dedicatedRunner = new ScriptSender(router, {
      canUseClientConnection: () => false,
      run: ({ definition: { decode }, call, delivery }) =>
        router.adapter
          .runAndWait(call, delivery, noAcksRequired)
          .then(({ reply }) => decode(reply), router.translateError),
    })
  }

  /**
   * Runs an operation on the client's connection, and repeats it on the dedicated connection if the first
   * attempt reached a former primary. With `triesBothServers`, it also does so if that finds no holder.
   */
  async run<R extends object>(
    send: SendOperation<R>,
    delivery: Delivery,
    triesBothServers: boolean,
  ): Promise<R> {
    let reply: R
    try {
      reply = await send(this.#clientRunner, delivery)
    } catch (refusal) {
      if (replyCode(refusal) !== 'READONLY' || delivery.abandoned) throw refusal
      return this.#resend(send, delivery).catch((error: unknown) => {
        // If the resend failed without any effect, throw the original READONLY error, which names the real
        // cause.
        throw error instanceof EngineError && error.outcome === 'not-applied' ? refusal : error
      })
    }
    if (this.#replicaTracker === undefined || !isNotFound(reply)) return reply
    // Check whether the "not found" reply came from a replica. A replica returns READONLY only if the script
    // writes, and the script writes nothing if the lock has not been replicated yet.
    if (await this.#replicaTracker.isOnReplica()) return this.#resend(send, delivery)
    // During a switchover, the client's connection and the dedicated connection may lead to different servers
    // that both act as primary. The lock that was not found here may exist on the other server, so send a
    // release there too. Ignore that reply, because it may come from the server that is about to be demoted.
    if (triesBothServers) await send(this.#dedicatedRunner, newDelivery()).catch(() => undefined)
    return reply
  }

  #resend<R>(send: SendOperation<R>, delivery: Delivery): Promise<R> {
    recordNoEffect(delivery)
    return send(this.#dedicatedRunner, delivery)
  }
}

function isNotFound(reply: object): boolean {
  if ('outcome' in reply) return NOT_FOUND_OUTCOMES.has(reply.outcome)
  return (
    'results' in reply &&
    Array.isArray(reply.results) &&
    reply.results.some((result) => NOT_FOUND_OUTCOMES.has(result))
  )
}
