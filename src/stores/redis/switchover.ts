import { newDelivery, noteNoEffect, type Delivery } from '../../engine/delivery.js'
import { EngineError } from '../../engine/engine.js'
import type { Operation } from '../../engine/operations.js'
import { replyCode } from './clients/errors.js'
import type { ScriptRunner } from './handlers/script-runner.js'
import type { ReplicaTracker } from './replication.js'
import { ScriptSender, type ScriptRouter } from './script-sender.js'

/** What a {@link SwitchoverFallback} is made of, besides its route. */
interface SwitchoverOptions {
  readonly clientRunner: ScriptRunner
  /** Undefined: grants never use Holdfast's own connection. */
  readonly replication: ReplicaTracker | undefined
  /** How long Holdfast's own connection may be silent. */
  readonly commandTimeoutMs: number
}

type Send<R> = (runner: ScriptRunner, delivery: Delivery) => Promise<R>

/** The outcomes of a script that did not find its owner or permit. It may have written nothing. */
const NOT_FOUND_OUTCOMES: ReadonlySet<unknown> = new Set(['gone', 'taken', 'lost', 'none'])

/**
 * Gets releases, undos and renewals to the new primary while the client stays connected to the old one.
 *
 * Grants that wait for replicas use Holdfast's own connection, which follows the address to the new primary. If their
 * release could use only the client's connection, the lock would stay taken until it expires.
 */
export class SwitchoverFallback {
  readonly #clientRunner: ScriptRunner
  readonly #dedicatedRunner: ScriptRunner
  readonly #replication: ReplicaTracker | undefined

  constructor(
    router: ScriptRouter,
    { clientRunner: overClient, replication, commandTimeoutMs: limitMs }: SwitchoverOptions,
  ) {
    const noReplicas = { acks: 0, timeoutMs: 1, limitMs }
    this.#clientRunner = overClient
    this.#replication = replication
    this.#dedicatedRunner = new ScriptSender(router, {
      canUseClientConnection: () => false,
      run: ({ decode }, call, delivery) =>
        router.adapter
          .runAndWait(call, delivery, noReplicas)
          .then(({ reply }) => decode(reply), router.translateError),
    })
  }

  /** Runs an operation over the client's connection and, if that leads to an old primary, over Holdfast's own. */
  async run<R extends object>({ op }: Operation, send: Send<R>, delivery: Delivery): Promise<R> {
    let reply: R
    try {
      reply = await send(this.#clientRunner, delivery)
    } catch (refusal) {
      if (replyCode(refusal) !== 'READONLY' || delivery.abandoned) throw refusal
      return this.#resend(send, delivery).catch((error: unknown) => {
        // If the second attempt had no effect, the first error names the cause.
        throw error instanceof EngineError && error.outcome === 'not-applied' ? refusal : error
      })
    }
    if (this.#replication === undefined || !isNotFound(reply)) return reply
    // A replica refuses only scripts that write, so one that has not received the grant yet reports it as missing.
    if (await this.#replication.isOnReplica()) return this.#resend(send, delivery)
    // The connections may lead to two primaries. Ending an owner is safe on both, but the first reply stays the
    // result, since the second may be from the server whose writes will be discarded.
    if (isRelease(op)) await send(this.#dedicatedRunner, newDelivery()).catch(() => undefined)
    return reply
  }

  #resend<R>(send: Send<R>, delivery: Delivery): Promise<R> {
    noteNoEffect(delivery)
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

function isRelease(op: Operation['op']): boolean {
  return op.endsWith('.release') || op === 'fair.abandon'
}
