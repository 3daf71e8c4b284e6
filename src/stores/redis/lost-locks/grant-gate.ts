import { recordConfirmingSend } from '../../../engine/delivery.ts'
import { EngineError, abandonedError, asUnknown, type Delivery, type Engine } from '../../../engine/engine.ts'
import { isGranted, type AcquireOperation } from '../../../engine/grants.ts'
import type { Operation, ReplyOf } from '../../../engine/operations.ts'
import { pause, type Clock } from '../../../util/clock.ts'
import { waitAtMost } from '../../../util/timeouts.ts'
import { translateError } from '../errors.ts'
import { EvictionMeter, MIN_SPAN_MS, type EvictionVerdict } from './evictions.ts'
import { Restarts } from './restarts.ts'
import type { Reading, ServerState } from '../server-state.ts'

const RESTART_OBSTACLE =
  'the server has just restarted, and grants wait until holders have checked their locks'

/** How long after an eviction more of them are expected. */
const EVICTION_MEMORY_MS = 30_000

const MIN_REPEAT_MS = 100
/** A holder must hear of a loss even if INFO is not answered. */
const MAX_EXPLANATION_MS = 100

const ignore = (): void => undefined

/** Withholds new locks while a server may have dropped held ones, and their holders cannot know that yet. */
export class GrantGate {
  readonly #state: ServerState
  readonly #clock: Clock
  readonly #engine: Pick<Engine, 'execute'>
  readonly #restarts = new Restarts()
  readonly #meters = new Map<string, EvictionMeter>()
  /** The primaries that may be evicting locks. */
  readonly #verdicts = new Map<string, Exclude<EvictionVerdict, 'safe'>>()
  #evictedAtMs = -Infinity

  constructor(state: ServerState, clock: Clock, engine: Pick<Engine, 'execute'>) {
    this.#state = state
    this.#clock = clock
    this.#engine = engine
    state.onReading((reading) => this.#record(reading))
  }

  /** Whether a server has lately evicted any key. Where all other keys are in use, an idle lock is the next. */
  get hasSeenEvictions(): boolean {
    return this.#clock.now() < this.#evictedAtMs + EVICTION_MEMORY_MS
  }

  /** Renews the reading of an operation's server in the background, if it is outdated. */
  watch(operation: Operation): void {
    const name = 'holds' in operation ? operation.holds[0]?.name : undefined
    if (name !== undefined) this.#refresh(name, this.#clock.now())
  }

  /** Passes on the reply to a renewal or check. A loss briefly waits for the reading that may explain it. */
  async explainLoss<R extends object>(operation: Operation, pendingReply: Promise<R>): Promise<R> {
    const reply = await pendingReply
    const name = 'holds' in operation ? operation.holds[0]?.name : undefined
    const isLost =
      'results' in reply &&
      Array.isArray(reply.results) &&
      reply.results.some((result) => result !== 'renewed')
    if (!isLost || name === undefined) return reply
    // Even a current reading can precede the restart, if the client has reconnected without any sign.
    if (this.#state.current(name, this.#clock.now())?.refusal === undefined)
      await waitAtMost(MAX_EXPLANATION_MS, this.#state.readAnew(name), {
        clock: this.#clock,
        keepAlive: false,
      })
    return reply
  }

  hasRestartedSince(name: string, atMs: number): boolean {
    return this.#restarts.hasRestartedSince(this.#state.primaryOf(name), atMs)
  }

  /** Takes a reading, so that the pause after a restart runs out while the instance is idle. */
  recordReconnection(): void {
    this.#restarts.recordReconnection(this.#clock.now())
    this.#refresh('', this.#clock.now())
  }

  /** Whether an acquire must go through {@link runIfRecovered}, because its server was last seen evicting locks. */
  isClosedFor(operation: AcquireOperation): boolean {
    return this.#verdicts.size > 0 && namesOf(operation).some((name) => this.#isEvicting(name))
  }

  /** Sends an acquire only if the evictions have ended, because its own keys would cause more of them. */
  async runIfRecovered<O extends AcquireOperation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    for (const name of namesOf(operation)) {
      const reading = await this.#currentReading(name, this.#clock.now())
      if (this.#isEvicting(name)) throw evictionError(reading)
    }
    if (delivery.abandoned) throw abandonedError()
    return this.#engine.execute(operation, delivery)
  }

  /**
   * Passes on the reply to an acquire that has just been sent, once its server is known to keep locks. An outdated
   * reading is renewed meanwhile, so that it adds no round trip.
   */
  admit<O extends Operation>(
    operation: O & AcquireOperation,
    pendingReply: Promise<ReplyOf<O>>,
    delivery: Delivery,
  ): Promise<ReplyOf<O>> {
    const sentAtMs = this.#clock.now()
    const names = namesOf(operation)
    for (const name of names) this.#refresh(name, sentAtMs)
    // The first acquire is sent before any reading, so it may have to be repeated to bless its keys.
    const wasBlessing = this.#state.needsBlessing
    return pendingReply.then((reply) => {
      if (!isGranted(reply) || (this.#isOpen(names, sentAtMs) && !this.#lacksBlessing(wasBlessing)))
        return reply
      return this.#holdBack(operation, sentAtMs, delivery)
        .then((hasPaused) =>
          (hasPaused || this.#lacksBlessing(wasBlessing)) && !delivery.abandoned
            ? this.#repeat<O>(operation, delivery)
            : reply,
        )
        .catch((error: unknown) => {
          // The server has granted, so the caller must undo that.
          throw asUnknown(error)
        })
    })
  }

  /** The pause has used up part of the lease, and a restart may have erased the grant. A repeated acquire renews it in full. */
  async #repeat<O extends Operation>(operation: O, delivery: Delivery): Promise<ReplyOf<O>> {
    const sentAtMs = this.#clock.now()
    const reply = await this.#engine.execute(operation, delivery)
    // The acquire may have been repeated once more.
    recordConfirmingSend(delivery, Math.max(sentAtMs, delivery.firstSentAtMs))
    return reply
  }

  #refresh(name: string, nowMs: number): void {
    if (this.#state.current(name, nowMs) === undefined) this.#state.read(name).catch(ignore)
  }

  #isOpen(names: readonly string[], sentAtMs: number): boolean {
    if (this.#restarts.isPending || this.#verdicts.size > 0) return false
    for (const name of names) if (this.#state.current(name, sentAtMs) === undefined) return false
    return true
  }

  /** Resolves to true if it has waited because of a restart, and otherwise to false. Rejects if locks are evicted. */
  async #holdBack(operation: AcquireOperation, sentAtMs: number, delivery: Delivery): Promise<boolean> {
    let pauseMs = 0
    for (const name of namesOf(operation)) {
      // The reading that is under way may fail, or may precede a reconnection. The next one follows the grant.
      if (this.#state.current(name, sentAtMs) === undefined) await this.#state.read(name).catch(ignore)
      let reading = await this.#currentReading(name, sentAtMs)
      if (this.#verdicts.get(reading.primary) === 'doubtful') {
        delivery.obstacle = 'the server is full, and Holdfast is checking whether it evicts locks'
        await pause(this.#clock, MIN_SPAN_MS + 50, false)
        reading = await this.#read(name)
      }
      if (this.#verdicts.get(reading.primary) === 'evicting') throw evictionError(reading)
      pauseMs = Math.max(pauseMs, this.#restarts.pauseMs(reading.primary, this.#clock.now()))
    }
    if (pauseMs === 0) return false
    delivery.obstacle = RESTART_OBSTACLE
    // A lease that expired in the pause would lose its turn in a fair lock. The repeated acquire waits for the rest.
    const renewalMs = 'leaseMs' in operation ? Math.max(MIN_REPEAT_MS, operation.leaseMs / 3) : Infinity
    await pause(this.#clock, Math.min(pauseMs, renewalMs), false)
    return true
  }

  #lacksBlessing(wasBlessing: boolean): boolean {
    return this.#state.needsBlessing && !wasBlessing
  }

  #isEvicting(name: string): boolean {
    return this.#verdicts.get(this.#state.primaryOf(name)) === 'evicting'
  }

  async #currentReading(name: string, atMs: number): Promise<Reading> {
    return this.#state.current(name, atMs) ?? this.#read(name)
  }

  async #read(name: string): Promise<Reading> {
    try {
      return await this.#state.read(name)
    } catch (error) {
      translateError(error)
      throw error
    }
  }

  #record(reading: Reading): void {
    const { primary, info } = reading
    const nowMs = this.#clock.now()
    this.#restarts.record(reading, nowMs)
    const meter = this.#meters.getOrInsertComputed(primary, () => new EvictionMeter())
    const verdict = meter.judge(info, nowMs)
    this.#evictedAtMs = Math.max(this.#evictedAtMs, meter.evictedAtMs)
    if (verdict === 'safe') this.#verdicts.delete(primary)
    else this.#verdicts.set(primary, verdict)
  }
}

function namesOf(operation: AcquireOperation): readonly string[] {
  return operation.op === 'multi.acquire' ? operation.names : [operation.name]
}

function evictionError({ primary, info }: Reading): EngineError {
  const server = primary === '' ? 'The server' : `The server ${primary}`
  return new EngineError(
    `${server} is full, and its maxmemory-policy ${String(info.get('maxmemory_policy'))} is evicting keys as young as held locks, ` +
      'so a lock could get two holders. Free some memory, raise maxmemory, or keep locks on a server with the policy noeviction',
    { kind: 'unavailable', outcome: 'not-applied' },
  )
}
