import { countSendings, noteNoEffect, noteOnce, noteSendTimes, type Delivery } from '../../engine/delivery.js'
import { PortError, type ClientPort } from './clients/adapter.js'
import type { RawReply, Run, ScriptCall } from './clients/adapter.js'
import type { BatchScript } from './script.js'
import type { Topology } from './topology.js'

/** What is about the server or the link, and not about one of the calls. */
const CONNECTION_WIDE_ERRORS: ReadonlySet<string> = new Set(['connection', 'unavailable', 'closed'])

/**
 * Lets calls of one script share a command if they are made in one turn of the event loop: to get to a script
 * costs the server more than what most of them do. Calls are executed in the order in which they are made.
 */
export class ScriptBatcher {
  readonly #adapter: ClientPort
  readonly #topology: Topology
  readonly #onRefused: (error: unknown) => void
  /** Calls that wait for others, or for the end of the turn. */
  #batch: Batch | undefined
  /** How many calls there were in this turn, and in the last one with any. */
  #callsThisTick = 0
  #callsLastTick = 0

  /** `onRefused`: called if the server rejects a batch, whose calls are then sent singly. */
  constructor(adapter: ClientPort, topology: Topology, onRefused: (error: unknown) => void) {
    this.#topology = topology
    this.#adapter = adapter
    this.#onRefused = onRefused
  }

  /**
   * Lets a call wait for others of its turn. `script`: for many such calls, undefined: there is none. Undefined: it is to be
   * sent now, and by itself.
   */
  enqueue<R>(call: ScriptCall, run: Run<R>, script: BatchScript | undefined): Promise<R> | undefined {
    if (script === undefined || !this.#topology.mayBeSingleServer) {
      this.#flush()
      return undefined
    }
    this.#callsThisTick += 1
    if (this.#callsThisTick === 1) {
      process.nextTick(this.#endTick)
      // Mostly it remains the only one. Where calls come in crowds, the server is still busy with the last one.
      if (this.#callsLastTick < 2) return undefined
    }
    return new Promise((resolve, reject) => {
      this.#add(script, new BatchedCall(this.#adapter, { call, run, resolve, reject }))
    })
  }

  #add(script: BatchScript, call: AnyBatchedCall): void {
    if (this.#batch?.script !== script) {
      this.#flush()
      this.#batch = { script, calls: [] }
    }
    this.#batch.calls.push(call)
    if (this.#batch.calls.length === script.maxCalls) this.#flush()
  }

  readonly #endTick = (): void => {
    this.#callsLastTick = this.#callsThisTick
    this.#callsThisTick = 0
    this.#flush()
  }

  #flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    this.#batch = undefined
    // Who gave up in the same turn is answered without being sent, and must not keep the others from going together.
    const calls = batch.calls.filter(({ delivery }) => !delivery.abandoned)
    for (const call of batch.calls) if (call.delivery.abandoned) call.sendIndividually()
    // The client may have been closed in the same turn, and would keep what it cannot send.
    if (this.#adapter.readiness !== 'ready') for (const call of calls) call.fail(connectionLostError(), true)
    else if (calls.length > 1 && this.#topology.isSingleServer())
      this.#sendBatch({ script: batch.script, calls })
    else for (const call of calls) call.sendIndividually()
  }

  #sendBatch({ script: { script }, calls }: Batch): void {
    const delivery = new BatchDelivery(calls)
    // Twice as fast as `flatMap`.
    const [keys, args]: [string[], string[]] = [[], []]
    for (const { call } of calls) {
      keys.push(...call.keys)
      args.push(...call.args)
    }
    const combined = { script, keys, args }
    void this.#adapter.run<undefined>(combined, {
      delivery,
      decode: (reply) => {
        const replies = Array.isArray(reply) ? (reply as readonly RawReply[]) : []
        for (const [index, call] of calls.entries()) {
          const callReply = replies[index] ?? null
          // A script that failed may have failed half-way.
          call.complete(callReply, callReply !== null && delivery.once)
        }
        return undefined
      },
      failed: (error) => {
        const affectsAllCalls =
          !(error instanceof PortError) ||
          isQueuedInTransaction(error) ||
          CONNECTION_WIDE_ERRORS.has(error.kind)
        if (!affectsAllCalls) this.#onRefused(error)
        for (const call of calls) {
          if (affectsAllCalls) call.fail(error, delivery.once)
          else call.complete(null, delivery.once)
        }
        return undefined
      },
    })
    for (const call of calls) call.markSent(delivery)
  }
}

interface Batch {
  readonly script: BatchScript
  readonly calls: AnyBatchedCall[]
}

type AnyBatchedCall = Pick<
  BatchedCall<unknown>,
  'call' | 'delivery' | 'complete' | 'fail' | 'sendIndividually' | 'markSent'
>

interface PendingCall<R> {
  readonly call: ScriptCall
  readonly run: Run<R>
  readonly resolve: (reply: R | Promise<R>) => void
  readonly reject: (error: unknown) => void
}

/** One of the calls, and whoever waits for it. */
class BatchedCall<R> {
  readonly #adapter: ClientPort
  readonly #pending: PendingCall<R>
  readonly #isFirstSend: boolean

  constructor(adapter: ClientPort, pending: PendingCall<R>) {
    this.#adapter = adapter
    this.#pending = pending
    this.#isFirstSend = pending.run.delivery.sends === 0
  }

  get call(): ScriptCall {
    return this.#pending.call
  }

  get delivery(): Delivery {
    return this.#pending.run.delivery
  }

  markSent({ sends, firstSentAtMs }: Delivery): void {
    const { delivery } = this
    noteSendTimes(delivery, this.#isFirstSend ? firstSentAtMs : delivery.firstSentAtMs, firstSentAtMs)
    countSendings(delivery, sends)
    noteOnce(delivery, false)
  }

  /**
   * Settles the call with its part of the reply. Null means that it failed or was not executed: it is then sent alone,
   * to learn why.
   */
  complete(reply: RawReply, once: boolean): void {
    noteOnce(this.delivery, this.#isFirstSend && once)
    if (reply === null) {
      noteNoEffect(this.delivery)
      if (this.#adapter.readiness === 'ready') this.sendIndividually()
      else this.fail(connectionLostError(this.delivery.once ? 'not-applied' : 'unknown'), once)
      return
    }
    this.#settle(({ decode }) => decode(reply))
  }

  fail(error: unknown, once: boolean): void {
    noteOnce(this.delivery, this.#isFirstSend && once)
    this.#settle(({ failed }) => failed(error))
  }

  #settle(outcome: (run: Run<R>) => R): void {
    const { resolve, reject, run } = this.#pending
    try {
      resolve(outcome(run))
    } catch (error) {
      reject(error)
    }
  }

  sendIndividually(): void {
    this.#pending.resolve(this.#adapter.run(this.call, this.#pending.run))
  }
}

/** The delivery of a whole batch. Once one call is abandoned the batch is not sent (again), and each call goes by itself. */
class BatchDelivery implements Delivery {
  sends = 0
  firstSentAtMs = 0
  lastSentAtMs = 0
  once = false
  readonly #calls: readonly AnyBatchedCall[]

  constructor(calls: readonly AnyBatchedCall[]) {
    this.#calls = calls
  }

  get abandoned(): boolean {
    return this.#calls.some(({ delivery }) => delivery.abandoned)
  }
}

/** Whether the calls stand in somebody's transaction, where each would stand once more if it were sent alone. */
function isQueuedInTransaction({ kind, outcome, cause }: PortError): boolean {
  return kind === 'refused' && outcome === 'unknown' && cause === undefined
}

function connectionLostError(outcome: 'not-applied' | 'unknown' = 'not-applied'): PortError {
  return new PortError('The link went down before the call could be sent', {
    kind: 'connection',
    outcome,
  })
}
