import { noteNoEffect, type Delivery } from '../delivery.js'
import { EngineError } from '../engine.js'
import { replyCode } from './clients/errors.js'
import type { ScriptRunner } from './handlers/script-runner.js'
import { ScriptSender, type ScriptRoute } from './script-sender.js'

/**
 * Gets releases, undos and renewals to the new primary while the client stays connected to a demoted one.
 *
 * Grants that wait for replicas use Holdfast's own connection, which follows the address to the new primary. If their
 * release could use only the client's connection, the lock would stay taken until it expires.
 */
export class SwitchOver {
  readonly #overClient: ScriptRunner
  readonly #overOwnConnection: ScriptRunner

  constructor(route: ScriptRoute, overClient: ScriptRunner, limitMs: number) {
    const noReplicas = { acks: 0, timeoutMs: 1, limitMs }
    this.#overClient = overClient
    this.#overOwnConnection = new ScriptSender(route, {
      needsNothing: () => false,
      run: ({ decode }, call, delivery) =>
        route.port.runAndWait(call, delivery, noReplicas).then(({ reply }) => decode(reply), route.failed),
    })
  }

  /** Runs an operation over the client's connection and, if a replica refuses it, over Holdfast's own. */
  async run<R>(operation: (runner: ScriptRunner) => Promise<R>, delivery: Delivery): Promise<R> {
    try {
      return await operation(this.#overClient)
    } catch (refusal) {
      if (replyCode(refusal) !== 'READONLY' || delivery.abandoned) throw refusal
      noteNoEffect(delivery)
      return operation(this.#overOwnConnection).catch((error: unknown) => {
        // If the second attempt had no effect, the first error names the cause.
        throw error instanceof EngineError && error.outcome === 'not-applied' ? refusal : error
      })
    }
  }
}
