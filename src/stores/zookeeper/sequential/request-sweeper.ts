import { pause, type Clock } from '../../../util/clock.ts'
import { inRootContext } from '../../../util/root-context.ts'
import { EngineError } from '../../../engine/engine.ts'
import { RELEASE_REQUEST_PREFIX, RELEASE_REQUEST_TTL_MS } from '../../../engine/operations/latch.ts'
import type { SessionManager } from './session-manager.ts'
import type { ZnodeSession } from '../znodes/session.ts'
import type { StoredTick } from '../znodes/ticks.ts'

/** The record with the time, in epoch milliseconds, before which no process starts another sweep. */
const SCHEDULE_NAME = 'holdfast_request:sweep'
/** A little longer than a request lasts, to allow for clock skew between hosts. */
const INTERVAL_MS = RELEASE_REQUEST_TTL_MS + 5_000
/** How soon another process takes over a sweep that was not finished. */
const CLAIM_MS = 10_000
/** A listing delays the session's other requests and its `close()`. A larger root is listed only after a pause. */
const MAX_SMALL_ROOT_CHILDREN = 10_000
const LARGE_ROOT_PAUSE_MS = 3_000
const BATCH_SIZE = 50
/** Pending requests keep a process alive, but this pause does not, so a process can exit after any batch. */
const BATCH_PAUSE_MS = 10
const MAX_CLOSE_DELAY_MS = 500

/**
 * Deletes the expired release requests of all processes. A request must outlive its sender's session, so its node is
 * persistent, and nobody may ever use its name again.
 *
 * No process may live as long as a request, so the first sweep starts at once, and `close()` waits for its first batch.
 * A shared record lets the processes take turns.
 */
export class RequestSweeper {
  readonly #clock: Clock
  readonly #sessions: SessionManager
  readonly #deleteIfExpired: (name: string) => Promise<void>
  /** Resolves when the first sweep ends or pauses. */
  #firstBatch: Promise<void> | undefined
  #onIdle = (): void => undefined

  constructor(clock: Clock, sessions: SessionManager, deleteIfExpired: (name: string) => Promise<void>) {
    this.#clock = clock
    this.#sessions = sessions
    this.#deleteIfExpired = deleteIfExpired
  }

  /** Sweeps whenever a sweep is due, until the engine is closed. */
  start(): void {
    this.#firstBatch ??= inRootContext(
      () =>
        new Promise((resolve) => {
          this.#onIdle = resolve
          void this.#run()
        }),
    )
  }

  /** Waits briefly for the first batch. Returns undefined if no sweep has started. */
  finishFirstBatch(): Promise<void> | undefined {
    return this.#firstBatch && Promise.race([this.#firstBatch, pause(this.#clock, MAX_CLOSE_DELAY_MS, false)])
  }

  async #run(): Promise<void> {
    // After a failure, the next sweep deletes the remaining nodes.
    while (!this.#sessions.closed)
      await Promise.allSettled([
        this.#sweepIfDue(this.#sessions.current).finally(this.#onIdle),
        pause(this.#clock, INTERVAL_MS, false),
      ])
  }

  async #sweepIfDue(session: ZnodeSession): Promise<void> {
    const startedAtMs = this.#clock.wall()
    const readSchedule = (): Promise<StoredTick | undefined> =>
      session.ticks.read(SCHEDULE_NAME).catch(ignoreRefusal)
    const [schedule, childCount] = await Promise.all([readSchedule(), session.countRootChildren()])
    // A time too far ahead comes from a wrong clock.
    const remainingMs = Number(schedule?.text) - startedAtMs
    if (remainingMs > 0 && remainingMs <= INTERVAL_MS) return
    if (childCount > MAX_SMALL_ROOT_CHILDREN) await this.#pause(LARGE_ROOT_PAUSE_MS)
    const claim = session.ticks.write(SCHEDULE_NAME, String(this.#clock.wall() + CLAIM_MS), schedule)
    if ((await claim.catch(ignoreRefusal)) === false) return
    await this.#deleteExpired(session, await session.listNames(RELEASE_REQUEST_PREFIX))
    await session.ticks.write(
      SCHEDULE_NAME,
      String(startedAtMs + RELEASE_REQUEST_TTL_MS),
      await readSchedule(),
    )
  }

  async #deleteExpired(session: ZnodeSession, names: readonly string[]): Promise<void> {
    // Start anywhere, or short sweeps would all stop at the same requests that have not expired.
    const start = Math.floor(Math.random() * names.length)
    const rotatedNames = [...names.slice(start), ...names.slice(0, start)]
    for (let offset = 0; offset < names.length && session.state === 'up'; offset += BATCH_SIZE) {
      if (offset > 0) await this.#pause(BATCH_PAUSE_MS)
      // A node that this user may not read or delete must not end the sweep.
      await Promise.allSettled(rotatedNames.slice(offset, offset + BATCH_SIZE).map(this.#deleteIfExpired))
    }
  }

  #pause(durationMs: number): Promise<void> {
    this.#onIdle()
    return pause(this.#clock, durationMs, false)
  }
}

/** With `acl: 'creator'`, the shared record may belong to another user. This process then sweeps by itself. */
function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof EngineError) || error.kind !== 'refused') throw error
}
