import { recordNoEffect, recordSendTimes, type Delivery } from '../../engine/delivery.ts'
import { afterTick } from '../../util/defer.ts'
import { AdapterError, type ClientAdapter } from './clients/adapter.ts'
import type { RawReply, Script, ScriptRun, ScriptCall } from './clients/adapter.ts'
import type { BatchLimits } from './script.ts'
import { fairAcquire } from './scripts.ts'
import type { Topology } from './topology.ts'

/** Error kinds that concern the server or the connection, not an individual call. */
const CONNECTION_WIDE_ERRORS: ReadonlySet<string> = new Set(['connection', 'unavailable', 'closed'])

/**
 * Combines calls to the same script that are made in one tick into a single command, because starting a
 * script costs the server more than running most of them. Calls are sent in the order in which they are
 * made. If the server refuses a batch, its calls are resent, and later calls may overtake them. That is safe,
 * because an owner's release either follows the reply to its acquire or leaves a tombstone. Acquires of one
 * fair lock must keep their order, so they wait for a batch that may be refused because of another lock.
 */
export class ScriptBatcher {
  readonly #adapter: ClientAdapter
  readonly #topology: Topology
  readonly #onRefused: (error: unknown) => void
  /** The batch being filled. It is sent when it is full, another script is called, or the tick ends. */
  #batch: Batch | undefined
  /** The number of batchable calls in the current event loop tick. */
  #callCountThisTick = 0
  /** The previous value of `#callCountThisTick`. Ticks without batchable calls are not counted. */
  #callCountLastTick = 0
  /** The fair locks that have an acquire in an unanswered batch with other locks, by name. */
  readonly #unansweredFairLocks = new Map<string | undefined, UnansweredAcquire>()

  /** `onRefused` is called if the server rejects a batch, whose calls are then sent individually. */
  constructor(adapter: ClientAdapter, topology: Topology, onRefused: (error: unknown) => void) {
    this.#topology = topology
    this.#adapter = adapter
    this.#onRefused = onRefused
  }

  /**
   * Adds a call to the current batch. `limits` is undefined if its script cannot be batched. Returns
   * undefined if the call was not queued, in which case the caller must send it immediately.
   */
  enqueue<R>(call: ScriptCall, run: ScriptRun<R>, limits: BatchLimits | undefined): Promise<R> | undefined {
    const heldBack = call.script === fairAcquire.script ? this.#heldBackCalls(call.keys[0]) : undefined
    if (heldBack !== undefined)
      return new Promise((resolve, reject) => {
        heldBack.push(new BatchedCall(this.#adapter, { call, run, resolve, reject }))
      })
    if (limits?.argCount !== call.args.length || !this.#topology.mayBeSingleServer) {
      this.#flush()
      return undefined
    }
    this.#callCountThisTick += 1
    if (this.#callCountThisTick === 1) {
      afterTick(this.#endTick)
      // This is the first call of the current event loop tick. It is usually the only one, so it is sent at
      // once. Under load (the last tick with any calls had several), hold it for a batch instead: the server
      // is probably still busy, so the delay costs nothing.
      if (this.#callCountLastTick < 2) return undefined
    }
    return new Promise((resolve, reject) => {
      this.#add(new BatchedCall(this.#adapter, { call, run, resolve, reject }), limits)
    })
  }

  /** Returns the list in which an acquire of this fair lock must wait, or undefined if it can be sent. */
  #heldBackCalls(name: string | undefined): AnyBatchedCall[] | undefined {
    const unanswered = this.#unansweredFairLocks.get(name)
    if (unanswered === undefined) return undefined
    if (unanswered.batch.some(({ delivery }) => !delivery.abandoned)) return unanswered.heldBack
    // Nothing will be resent, and a client may never settle a command that was lost with its connection.
    this.#sendHeldBack(unanswered.batch)
    return undefined
  }

  /** Holds back later acquires of the batch's locks. Returns false if the batch has only one lock. */
  #holdBackBehind(batch: readonly AnyBatchedCall[]): boolean {
    if (batch.every(({ call }) => call.keys[0] === batch[0]?.call.keys[0])) return false
    for (const { call } of batch) this.#unansweredFairLocks.set(call.keys[0], { batch, heldBack: [] })
    return true
  }

  /** Sends the acquires that waited for a batch. Each lock gets batches of its own, so no call waits twice. */
  #sendHeldBack(batch: readonly AnyBatchedCall[]): void {
    for (const { call } of batch) {
      const unanswered = this.#unansweredFairLocks.get(call.keys[0])
      if (unanswered?.batch !== batch) continue
      this.#unansweredFairLocks.delete(call.keys[0])
      if (unanswered.heldBack.length === 0) continue
      this.#flush()
      for (const laterCall of unanswered.heldBack) this.#add(laterCall, fairAcquire.batch)
      this.#flush()
    }
  }

  #add(call: AnyBatchedCall, limits: BatchLimits | undefined): void {
    const { script } = call.call
    if (this.#batch?.script !== script) {
      this.#flush()
      this.#batch = { script, calls: [] }
    }
    this.#batch.calls.push(call)
    if (this.#batch.calls.length === limits?.maxCalls) this.#flush()
  }

  readonly #endTick = (): void => {
    this.#callCountLastTick = this.#callCountThisTick
    this.#callCountThisTick = 0
    this.#flush()
  }

  #flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    this.#batch = undefined
    // A call is abandoned if its caller has stopped waiting. One such call would keep the whole batch from
    // being sent, so pass it to the adapter separately. The adapter rejects it without sending it.
    const calls = batch.calls.filter(({ delivery }) => !delivery.abandoned)
    for (const call of batch.calls) if (call.delivery.abandoned) call.sendIndividually()
    // Fail the calls if the client stopped being ready during this tick. The client would otherwise keep them
    // in its offline queue.
    if (this.#adapter.readiness !== 'ready') for (const call of calls) call.fail(connectionLostError(), true)
    else if (calls.length > 1 && this.#topology.isSingleServer())
      this.#sendBatch({ script: batch.script, calls })
    else for (const call of calls) call.sendIndividually()
  }

  #sendBatch({ script, calls }: Batch): void {
    const delivery = new BatchDelivery(calls)
    // A loop is twice as fast as `flatMap` here.
    const [keys, args]: [string[], string[]] = [[], []]
    for (const { call } of calls) {
      keys.push(...call.keys)
      args.push(...call.args)
    }
    const batchCall = { script, keys, args }
    const holdsBack = script === fairAcquire.script && this.#holdBackBehind(calls)
    void this.#adapter.run<undefined>(batchCall, {
      delivery,
      decode: (reply) => {
        const replies = Array.isArray(reply) ? (reply as readonly RawReply[]) : []
        for (const [index, call] of calls.entries()) {
          const callReply = replies[index] ?? null
          // A null reply means that this call failed on the server, possibly after some writes. The call will
          // be resent, so it must not be recorded as having run at most once.
          call.complete(callReply, callReply !== null && delivery.atMostOnce)
        }
        if (holdsBack) this.#sendHeldBack(calls)
        return undefined
      },
      failed: (error) => {
        const affectsAllCalls =
          !(error instanceof AdapterError) ||
          isQueuedInTransaction(error) ||
          CONNECTION_WIDE_ERRORS.has(error.kind)
        if (!affectsAllCalls) this.#onRefused(error)
        for (const call of calls) {
          if (affectsAllCalls) call.fail(error, delivery.atMostOnce)
          else call.complete(null, delivery.atMostOnce)
        }
        if (holdsBack) this.#sendHeldBack(calls)
        return undefined
      },
    })
    for (const call of calls) call.markSent(delivery)
  }
}

interface Batch {
  readonly script: Script
  readonly calls: AnyBatchedCall[]
}

interface UnansweredAcquire {
  readonly batch: readonly AnyBatchedCall[]
  /** The later acquires of the same lock. */
  readonly heldBack: AnyBatchedCall[]
}

type AnyBatchedCall = Pick<
  BatchedCall<unknown>,
  'call' | 'delivery' | 'complete' | 'fail' | 'sendIndividually' | 'markSent'
>

interface PendingCall<R> {
  readonly call: ScriptCall
  readonly run: ScriptRun<R>
  readonly resolve: (reply: R | Promise<R>) => void
  readonly reject: (error: unknown) => void
}

/** A call in a batch, with the promise that its caller is awaiting. */
class BatchedCall<R> {
  readonly #adapter: ClientAdapter
  readonly #pendingCall: PendingCall<R>
  readonly #isFirstSend: boolean

  constructor(adapter: ClientAdapter, pendingCall: PendingCall<R>) {
    this.#adapter = adapter
    this.#pendingCall = pendingCall
    this.#isFirstSend = pendingCall.run.delivery.sends === 0
  }

  get call(): ScriptCall {
    return this.#pendingCall.call
  }

  get delivery(): Delivery {
    return this.#pendingCall.run.delivery
  }

  markSent({ sends, firstSentAtMs }: Delivery): void {
    const { delivery } = this
    recordSendTimes(delivery, this.#isFirstSend ? firstSentAtMs : delivery.firstSentAtMs, firstSentAtMs)
    delivery.sends += sends
    delivery.atMostOnce = false
  }

  /**
   * Settles the call with its own element of the batch's reply. A null element means that the call failed or
   * was not executed. The call is then resent alone to obtain the actual error.
   */
  complete(reply: RawReply, atMostOnce: boolean): void {
    this.delivery.atMostOnce = this.#isFirstSend && atMostOnce
    if (reply === null) {
      recordNoEffect(this.delivery)
      if (this.#adapter.readiness === 'ready') this.sendIndividually()
      else this.fail(connectionLostError(this.delivery.atMostOnce ? 'not-applied' : 'unknown'), atMostOnce)
      return
    }
    this.#settle(({ decode }) => decode(reply))
  }

  fail(error: unknown, atMostOnce: boolean): void {
    this.delivery.atMostOnce = this.#isFirstSend && atMostOnce
    this.#settle(({ failed }) => failed(error))
  }

  #settle(computeResult: (run: ScriptRun<R>) => R | Promise<R>): void {
    const { resolve, reject, run } = this.#pendingCall
    try {
      resolve(computeResult(run))
    } catch (error) {
      reject(error)
    }
  }

  sendIndividually(): void {
    this.#pendingCall.resolve(this.#adapter.run(this.call, this.#pendingCall.run))
  }
}

/**
 * Tracks whether and when a batch was sent. If any caller gives up on its call, the batch is no longer sent,
 * and the other calls are sent individually.
 */
class BatchDelivery implements Delivery {
  sends = 0
  firstSentAtMs = 0
  lastSentAtMs = 0
  atMostOnce = false
  readonly #calls: readonly AnyBatchedCall[]

  constructor(calls: readonly AnyBatchedCall[]) {
    this.#calls = calls
  }

  get abandoned(): boolean {
    return this.#calls.some(({ delivery }) => delivery.abandoned)
  }
}

/**
 * Whether the batch was queued in an open MULTI on the user's client. Resending its calls would queue them
 * twice.
 */
function isQueuedInTransaction({ kind, outcome, cause }: AdapterError): boolean {
  return kind === 'refused' && outcome === 'unknown' && cause === undefined
}

function connectionLostError(outcome: 'not-applied' | 'unknown' = 'not-applied'): AdapterError {
  return new AdapterError('The connection was lost before the command could be sent', {
    kind: 'connection',
    outcome,
  })
}
