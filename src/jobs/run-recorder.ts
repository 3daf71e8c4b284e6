import { diagnose } from '../diagnostics.js'
import { JobStore } from './job-store.js'
import type { ResolvedOnceOptions } from './once-options.js'
import { fetchRun, NO_RUN, updateRun, type RunRecord, type StoredRun } from './run-record.js'

/** Keeps the run record for one call of `once()`. Only a further attempt depends on a write. */
export class RunRecorder {
  readonly #store: JobStore
  /** Gives up after one `commandTimeout`, so that the record cannot hold up the job for long. */
  readonly #briefStore: JobStore
  readonly #options: ResolvedOnceOptions
  #stored: StoredRun = NO_RUN
  /** The record from before this call's claim. It is outdated even if its tick is later, as after a reset by hand. */
  #previous: RunRecord | undefined
  #isStartStored = false

  constructor(store: JobStore, options: ResolvedOnceOptions) {
    this.#store = store
    this.#briefStore = new JobStore(store.runtime, store.job)
    this.#options = options
  }

  /** The record as it was last read or written. */
  get last(): RunRecord | undefined {
    return this.#stored.run
  }

  /** Reads the record. Rejects only if it `isNeeded`. */
  async read(isNeeded: boolean): Promise<void> {
    this.#stored = await (isNeeded ? fetchRun(this.#store) : fetchRun(this.#briefStore).catch(() => NO_RUN))
    this.#previous = this.last
  }

  /** Records the first attempt at a tick that this call has claimed. */
  async startFirst(claim: string, owner: string): Promise<RunRecord> {
    const own = this.#newRun({ claim, owner, attempt: 1 })
    await this.#write(this.#briefStore, (run) =>
      this.#isOutdated(run) ? { ...own, success: run?.success } : undefined,
    )
    this.#isStartStored = this.last?.owner === owner
    return own
  }

  /** Claims the attempt after one that has failed or crashed. Resolves to undefined if it is no longer due. */
  async startAfter(failed: RunRecord, owner: string): Promise<RunRecord | undefined> {
    const own = this.#newRun({ claim: failed.claim, owner, attempt: failed.attempt + 1 })
    this.#stored = await updateRun(this.#store, this.#stored, (run) =>
      run?.owner === failed.owner && this.allowsRetry(run) ? { ...own, success: run.success } : undefined,
    )
    this.#isStartStored = this.last?.owner === owner
    return this.#isStartStored ? own : undefined
  }

  /** Whether another attempt may follow this run, provided that it is no longer running. */
  allowsRetry({ attempt, outcome, tick, success }: RunRecord): boolean {
    return (
      attempt < this.#options.attempts && ['failed', 'running'].includes(outcome) && success?.tick !== tick
    )
  }

  /** Records the end of this call's run. Never rejects. */
  async end(own: RunRecord, outcome: RunRecord['outcome']): Promise<void> {
    const { runtime } = this.#store
    const ended = Math.round(runtime.clock.wall())
    const success = outcome === 'succeeded' ? { tick: own.tick, ended } : undefined
    // Like a release, this write delays `close()`.
    runtime.beginRelease()
    await this.#write(this.#store, (run) => {
      if (run?.owner === own.owner || (!this.#isStartStored && this.#isOutdated(run)))
        return { ...own, outcome, ended, success: success ?? run?.success }
      // The job has been reset, or a later run has started. A success still counts, and ends the attempts.
      return run && success && run.success?.tick !== run.tick ? { ...run, success } : undefined
    })
    runtime.endRelease()
  }

  #isOutdated(run: RunRecord | undefined): boolean {
    return run === undefined || run.owner === this.#previous?.owner || run.tick < this.#options.atMs
  }

  #newRun(ids: Pick<RunRecord, 'claim' | 'owner' | 'attempt'>): RunRecord {
    const { clock, settings } = this.#store.runtime
    const { atMs: tick, overlap, every } = this.#options
    const { identity } = settings
    const process = identity && { host: identity.host, pid: identity.pid, name: identity.name }
    return { tick, ...ids, outcome: 'running', started: Math.round(clock.wall()), overlap, every, process }
  }

  async #write(store: JobStore, change: Parameters<typeof updateRun>[2]): Promise<void> {
    try {
      this.#stored = await updateRun(store, this.#stored, change)
    } catch (error) {
      diagnose(store.job.displayName, 'run-unrecorded', `The run could not be recorded: ${String(error)}`)
    }
  }
}
