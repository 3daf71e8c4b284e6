import { countSendings, noteNoEffect, noteOnce, noteSendTimes, type Delivery } from '../../engine/delivery.js'
import { PortError, type ClientPort } from './clients/adapter.js'
import type { RawReply, Run, ScriptCall } from './clients/adapter.js'
import type { BatchScript } from './script.js'
import type { Topology } from './topology.js'

/** What is about the server or the link, and not about one of the calls. */
const OF_ALL: ReadonlySet<string> = new Set(['connection', 'unavailable', 'closed'])

/**
 * Lets calls of one script share a command if they are made in one turn of the event loop: to get to a script
 * costs the server more than what most of them do. Calls are executed in the order in which they are made.
 */
export class Batches {
  readonly #port: ClientPort
  readonly #topology: Topology
  readonly #onRefused: (error: unknown) => void
  /** Calls that wait for others, or for the end of the turn. */
  #batch: Batch | undefined
  /** How many calls there were in this turn, and in the last one with any. */
  #calls = 0
  #callsBefore = 0

  /** `onRefused`: called if the server rejects a batch, whose calls are then sent singly. */
  constructor(port: ClientPort, topology: Topology, onRefused: (error: unknown) => void) {
    this.#topology = topology
    this.#port = port
    this.#onRefused = onRefused
  }

  /**
   * Lets a call wait for others of its turn. `script`: for many such calls, undefined: there is none. Undefined: it is to be
   * sent now, and by itself.
   */
  join<R>(call: ScriptCall, run: Run<R>, script: BatchScript | undefined): Promise<R> | undefined {
    if (script === undefined || !this.#topology.mayBeSingle) {
      this.#send()
      return undefined
    }
    this.#calls += 1
    if (this.#calls === 1) {
      process.nextTick(this.#endTurn)
      // Mostly it remains the only one. Where calls come in crowds, the server is still busy with the last one.
      if (this.#callsBefore < 2) return undefined
    }
    return new Promise((resolve, reject) => {
      this.#add(script, new Call(this.#port, { call, run, resolve, reject }))
    })
  }

  #add(script: BatchScript, call: SomeCall): void {
    if (this.#batch?.script !== script) {
      this.#send()
      this.#batch = { script, calls: [] }
    }
    this.#batch.calls.push(call)
    if (this.#batch.calls.length === script.most) this.#send()
  }

  readonly #endTurn = (): void => {
    this.#callsBefore = this.#calls
    this.#calls = 0
    this.#send()
  }

  #send(): void {
    const batch = this.#batch
    if (batch === undefined) return
    this.#batch = undefined
    // Who gave up in the same turn is answered without being sent, and must not keep the others from going together.
    const calls = batch.calls.filter(({ delivery }) => !delivery.abandoned)
    for (const call of batch.calls) if (call.delivery.abandoned) call.runAlone()
    // The client may have been closed in the same turn, and would keep what it cannot send.
    if (this.#port.readiness !== 'ready') for (const call of calls) call.fail(linkLost(), true)
    else if (calls.length > 1 && this.#topology.isSingle())
      this.#sendTogether({ script: batch.script, calls })
    else for (const call of calls) call.runAlone()
  }

  #sendTogether({ script: { script }, calls }: Batch): void {
    const delivery = new SharedDelivery(calls)
    // Twice as fast as `flatMap`.
    const [keys, args]: [string[], string[]] = [[], []]
    for (const { call } of calls) {
      keys.push(...call.keys)
      args.push(...call.args)
    }
    const words = { script, keys, args }
    void this.#port.run<undefined>(words, {
      delivery,
      decode: (reply) => {
        const replies = Array.isArray(reply) ? (reply as readonly RawReply[]) : []
        for (const [index, call] of calls.entries()) {
          const own = replies[index] ?? null
          // A script that failed may have failed half-way.
          call.answer(own, own !== null && delivery.once)
        }
        return undefined
      },
      failed: (error) => {
        const ofAll = !(error instanceof PortError) || isQueued(error) || OF_ALL.has(error.kind)
        if (!ofAll) this.#onRefused(error)
        for (const call of calls) {
          if (ofAll) call.fail(error, delivery.once)
          else call.answer(null, delivery.once)
        }
        return undefined
      },
    })
    for (const call of calls) call.markSent(delivery)
  }
}

interface Batch {
  readonly script: BatchScript
  readonly calls: SomeCall[]
}

type SomeCall = Pick<Call<unknown>, 'call' | 'delivery' | 'answer' | 'fail' | 'runAlone' | 'markSent'>

interface CallParts<R> {
  readonly call: ScriptCall
  readonly run: Run<R>
  readonly resolve: (reply: R | Promise<R>) => void
  readonly reject: (error: unknown) => void
}

/** One of the calls, and whoever waits for it. */
class Call<R> {
  readonly #port: ClientPort
  readonly #parts: CallParts<R>
  readonly #unsent: boolean

  constructor(port: ClientPort, parts: CallParts<R>) {
    this.#port = port
    this.#parts = parts
    this.#unsent = parts.run.delivery.sends === 0
  }

  get call(): ScriptCall {
    return this.#parts.call
  }

  get delivery(): Delivery {
    return this.#parts.run.delivery
  }

  markSent({ sends, firstSentAtMs }: Delivery): void {
    const { delivery } = this
    noteSendTimes(delivery, this.#unsent ? firstSentAtMs : delivery.firstSentAtMs, firstSentAtMs)
    countSendings(delivery, sends)
    noteOnce(delivery, false)
  }

  /**
   * Settles the call with its part of the reply. Null means that it failed or was not executed: it is then sent alone,
   * to learn why.
   */
  answer(reply: RawReply, once: boolean): void {
    noteOnce(this.delivery, this.#unsent && once)
    if (reply === null) {
      noteNoEffect(this.delivery)
      if (this.#port.readiness === 'ready') this.runAlone()
      else this.fail(linkLost(this.delivery.once ? 'not-applied' : 'unknown'), once)
      return
    }
    this.#settle(({ decode }) => decode(reply))
  }

  fail(error: unknown, once: boolean): void {
    noteOnce(this.delivery, this.#unsent && once)
    this.#settle(({ failed }) => failed(error))
  }

  #settle(outcome: (run: Run<R>) => R): void {
    const { resolve, reject, run } = this.#parts
    try {
      resolve(outcome(run))
    } catch (error) {
      reject(error)
    }
  }

  runAlone(): void {
    this.#parts.resolve(this.#port.run(this.call, this.#parts.run))
  }
}

/** The delivery of a whole batch. Once one call is abandoned the batch is not sent (again), and each call goes by itself. */
class SharedDelivery implements Delivery {
  sends = 0
  firstSentAtMs = 0
  lastSentAtMs = 0
  once = false
  readonly #calls: readonly SomeCall[]

  constructor(calls: readonly SomeCall[]) {
    this.#calls = calls
  }

  get abandoned(): boolean {
    return this.#calls.some(({ delivery }) => delivery.abandoned)
  }
}

/** Whether the calls stand in somebody's transaction, where each would stand once more if it were sent alone. */
function isQueued({ kind, outcome, cause }: PortError): boolean {
  return kind === 'refused' && outcome === 'unknown' && cause === undefined
}

function linkLost(outcome: 'not-applied' | 'unknown' = 'not-applied'): PortError {
  return new PortError('The link went down before the call could be sent', {
    kind: 'connection',
    outcome,
  })
}
