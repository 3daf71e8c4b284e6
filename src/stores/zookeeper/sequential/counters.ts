import type { Clock } from '../../../util/clock.ts'
import { recordSend, type Delivery } from '../../../engine/delivery.ts'
import { abandonedError, type Topic } from '../../../engine/engine.ts'
import * as latch from '../../../engine/model/latch.ts'
import { withoutExpired, type KeyState, type Transition } from '../../../engine/model/state.ts'
import type { LatchOperation, Replies, ReplyOf } from '../../../engine/operations.ts'
import { RELEASE_REQUEST_PREFIX } from '../../../engine/operations/latch.ts'
import type { WakeUpDispatcher } from './wake-ups.ts'
import { RequestSweeper } from './request-sweeper.ts'
import { ServerTime } from './server-time.ts'
import type { QueueDependencies } from './shared.ts'
import type { SessionManager } from './session-manager.ts'
import { decodeCounter, encodeCounter } from './counter-data.ts'
import type { CounterKind, StoredCounter } from '../znodes/counters.ts'

/** The delay added before an expired counter is deleted, to allow for clock skew between hosts. */
const CLOCK_SKEW_MS = 5_000
/**
 * How long a counter keeps a request's record. Only retries need it here, because a late copy of a write fails its version
 * check. A longer time would lower a counter's rate: its records share 1 MB, and keep an opened latch's node in the session.
 */
export const RECORD_TTL_MS = 60_000

/** A read-modify-write operation on a counter. */
export interface CounterUpdate<R> {
  readonly name: string
  readonly kind: CounterKind
  /** Computes the next state. It runs again after each write conflict, so it must be pure. */
  readonly step: (state: KeyState, nowMs: number, stored: StoredCounter) => Transition<R>
}

type CounterId = Pick<CounterUpdate<unknown>, 'name' | 'kind'>

/** An update whose caller awaits the reply. */
interface PendingUpdate {
  readonly delivery: Delivery
  /** Its reply is a function that resolves the caller's promise. */
  readonly step: CounterUpdate<() => void>['step']
  readonly reject: (error: unknown) => void
}

/**
 * Updates the counters of latches and semaphores with optimistic concurrency. It reads a counter, computes the
 * new state in memory, and writes it if the version is unchanged. Updates that arrive meanwhile share the next
 * read and write, so that they do not compete for one version.
 */
export class Counters {
  readonly requestSweeper: RequestSweeper
  readonly serverTime: ServerTime
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #wakeUps: WakeUpDispatcher
  /** Has an entry for each counter that is being read or written. */
  readonly #queues = new Map<string, Set<PendingUpdate>>()

  constructor({ clock, sessions, wakeUps }: QueueDependencies) {
    this.#clock = clock
    this.#sessions = sessions
    this.#wakeUps = wakeUps
    this.serverTime = new ServerTime(clock, sessions)
    this.requestSweeper = new RequestSweeper(clock, sessions, (name) => this.#deleteIfExpired(name, 'latch'))
  }

  /** Runs the update, and retries it on a write conflict. Writes nothing if the state is unchanged. */
  async apply<R>({ name, kind, step }: CounterUpdate<R>, delivery: Delivery): Promise<R> {
    await this.#sessions.ready(delivery)
    if (name.startsWith(RELEASE_REQUEST_PREFIX)) this.requestSweeper.start()
    return new Promise((resolve, reject) => {
      const pendingStep: PendingUpdate['step'] = (...input) => {
        const transition = step(...input)
        return { ...transition, reply: () => resolve(transition.reply) }
      }
      void this.#enqueue({ name, kind }, { delivery, step: pendingStep, reject })
    })
  }

  /** Queues an update, and works through the queue if nobody else does. Never rejects. */
  async #enqueue(counter: CounterId, update: PendingUpdate): Promise<void> {
    const key = `${counter.kind} ${counter.name}`
    if (this.#queues.get(key)?.add(update) !== undefined) return
    const queue = new Set([update])
    this.#queues.set(key, queue)
    while (queue.size > 0) {
      // An update must not use a read that was sent before it arrived, which could miss a completed write.
      const batch = [...queue]
      const settled = await this.#attempt(counter, batch).catch((error: unknown) => rejectAll(batch, error))
      for (const each of settled) queue.delete(each)
    }
    this.#queues.delete(key)
  }

  /** Reads the counter once, and writes it at most once. Returns the updates that it has settled. */
  async #attempt(
    { name, kind }: CounterId,
    batch: readonly PendingUpdate[],
  ): Promise<readonly PendingUpdate[]> {
    const { counters } = this.#sessions.current
    const topic: Topic = { family: kind === 'latch' ? 'latch' : 'semaphore', name }
    const watch = this.#wakeUps.watchFor(topic, kind)
    const previous = await counters.read(name, kind, watch?.onChange)
    if (previous.json !== undefined) watch?.markActive()
    const { state, settled, writers, replies } = runSteps(batch, previous, this.#clock.wall())
    if (writers.length > 0) {
      const json = encodeCounter(state)
      const persistent = state.value !== undefined
      for (const { delivery } of writers) recordSend(delivery, this.#clock.now())
      try {
        if (!(await counters.write(name, kind, { json, persistent, previous }))) return settled
      } catch (error) {
        // The others have seen a state that may not be stored, so they run again.
        return [...settled, ...rejectAll(writers, error)]
      }
      // The read has set no watch on the missing node, so the waiters must read it again.
      if (previous.json === undefined) watch?.onChange()
      const needsCleanup = !persistent || (previous.json === undefined && state.expiresAtMs < Infinity)
      if (needsCleanup && json !== undefined) this.#scheduleCleanup(name, kind, state)
    }
    for (const reply of replies) reply()
    return batch
  }

  /** Deletes the counter's node once its value and all its idempotency records have expired. */
  #scheduleCleanup(name: string, kind: CounterKind, { value, expiresAtMs, requests, round }: KeyState): void {
    const recordExpiryTimes = Array.from(requests ?? [], ([, { endMs }]) => endMs)
    const endMs = Math.max(round?.endMs ?? 0, value === undefined ? 0 : expiresAtMs, ...recordExpiryTimes)
    this.#clock.setTimer(
      () => {
        // Ignore a failed deletion. A counter node without a value is ephemeral, so ZooKeeper deletes it when
        // this session ends.
        this.#deleteIfExpired(name, kind).catch(() => undefined)
      },
      endMs + CLOCK_SKEW_MS - this.#clock.wall(),
      false,
    )
  }

  async #deleteIfExpired(name: string, kind: CounterKind): Promise<void> {
    const { counters } = this.#sessions.current
    const previous = await counters.read(name, kind)
    if (previous.json === undefined) return
    if (encodeCounter(withoutExpired(decodeCounter(previous), this.#clock.wall())) === undefined)
      await counters.write(name, kind, { json: undefined, persistent: false, previous })
  }
}

interface BatchResult {
  readonly state: KeyState
  /** The updates that need no write: the abandoned ones, and the reads before the first change. */
  readonly settled: readonly PendingUpdate[]
  /** The updates that changed the state. */
  readonly writers: readonly PendingUpdate[]
  /** To be called once the state is stored. */
  readonly replies: readonly (() => void)[]
}

/** Applies the updates in order, and settles those that do not depend on the write. */
function runSteps(batch: readonly PendingUpdate[], stored: StoredCounter, nowMs: number): BatchResult {
  let state = decodeCounter(stored)
  const settled: PendingUpdate[] = []
  const writers: PendingUpdate[] = []
  const replies: (() => void)[] = []
  for (const update of batch) {
    if (update.delivery.abandoned) {
      update.reject(abandonedError())
      settled.push(update)
      continue
    }
    // Expired records alone are no reason to write, which would wake all waiters. An expired count is removed,
    // because the process that set it may have exited.
    const liveState = withoutExpired(state, nowMs)
    const transition = update.step(liveState, nowMs, stored)
    if (transition.state !== liveState || state.expiresAtMs <= nowMs) writers.push(update)
    state = transition.state
    if (writers.length > 0) replies.push(transition.reply)
    else {
      transition.reply()
      settled.push(update)
    }
  }
  return { state, settled, writers, replies }
}

function rejectAll(updates: readonly PendingUpdate[], error: unknown): readonly PendingUpdate[] {
  for (const { reject } of updates) reject(error)
  return updates
}

type LatchTransitions = {
  readonly [Op in LatchOperation['op']]: (
    state: KeyState,
    operation: Extract<LatchOperation, { readonly op: Op }>,
    nowMs: number,
  ) => Transition<Replies[Op]>
}

const LATCH_TRANSITIONS: LatchTransitions = {
  'latch.set': latch.set,
  'latch.countDown': latch.countDown,
  'latch.cancel': latch.cancel,
  'latch.delete': latch.remove,
  'latch.inspect': latch.inspect,
}

/** Applies a latch operation to the latch's counter in ZooKeeper, and resolves to the reply. */
export function applyToLatch<O extends LatchOperation>(
  operation: O,
  delivery: Delivery,
  counters: Counters,
): Promise<ReplyOf<O>> {
  // The cast is needed because the compiler cannot match each latch operation with its reply type here.
  const applyOperation = LATCH_TRANSITIONS[operation.op] as unknown as (
    state: KeyState,
    operation: O,
    nowMs: number,
  ) => Transition<ReplyOf<O>>
  const step: CounterUpdate<ReplyOf<O>>['step'] = (state, nowMs, { json }) => {
    const transition = applyOperation(state, { ...operation, requestMs: RECORD_TTL_MS }, nowMs)
    // An opened latch's node is ephemeral, so a missing node does not say how the latch has ended.
    // Nor does a node without a round, which a later count-down may have created.
    if (operation.op !== 'latch.inspect') return transition
    const doubt = json === undefined ? { mayHaveLostRound: true } : { mayFinishUnseen: true }
    return { ...transition, reply: { ...transition.reply, ...doubt } }
  }
  return counters.apply({ name: operation.name, kind: 'latch', step }, delivery)
}
