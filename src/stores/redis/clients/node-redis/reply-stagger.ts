import { afterEventLoopTurns } from '../../../../util/defer.ts'

/** A script call with at least this many keys is a batch that takes long enough to be worth overlapping. */
const MIN_BATCH_KEYS = 16

/**
 * Lets the server work on one batch while this process handles the reply to another.
 *
 * node-redis writes all commands of an event-loop iteration together, in `setImmediate`. Their replies then
 * arrive together too, so the process and the server would take turns and each be idle half of the time. To
 * break that lockstep, only the first of such replies is delivered at once. The others follow after
 * node-redis has written the commands that the first one caused. Replies keep their order.
 */
export class ReplyStagger {
  /** Set from the delivery of a reply until the commands that it caused have been written. */
  #written: Promise<void> | undefined
  /** Whether a reply is waiting for `#written`. */
  #isDelaying = false

  /** Returns the reply to a script call, delayed by at most two event-loop iterations. */
  pace(reply: Promise<unknown>, keyCount: number): Promise<unknown> {
    // Single calls pass through a `then` too. Otherwise their NOSCRIPT errors would be handled one microtask
    // before that of an earlier batch, and they would be resent ahead of it.
    return reply.then(keyCount < MIN_BATCH_KEYS ? this.#deliverInOrder : this.#deliverInTurn)
  }

  readonly #deliverInOrder = (reply: unknown): unknown =>
    this.#isDelaying ? this.#deliverInTurn(reply) : reply

  readonly #deliverInTurn = (reply: unknown): unknown => {
    if (this.#written === undefined) return this.#deliver(reply)
    this.#isDelaying = true
    return this.#written.then(() => this.#deliver(reply))
  }

  #deliver(reply: unknown): unknown {
    // One iteration is not enough: its callback would be queued before that of node-redis.
    this.#written ??= afterEventLoopTurns(2).then(() => {
      this.#written = undefined
      this.#isDelaying = false
    })
    return reply
  }
}
