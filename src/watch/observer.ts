import type { Timer } from '../util/clock.js'
import { diagnose, warn } from '../diagnostics.js'
import { EngineError, newDelivery, type KeyTopic, type KeyEvent } from '../engine/engine.js'
import type { KeySnapshot, Operation, ReplyOf, WatchNotificationsReply } from '../engine/operations.js'
import { printable } from '../identity.js'
import { Interrupt } from '../lease/commands/interrupt.js'
import type { LockRuntime } from '../lease/waiting/lock-runtime.js'
import { Schedule, type Scheduled } from '../lease/hold/schedule.js'
import {
  ABSENT,
  differences,
  addNotification,
  toObservation,
  NO_NOTIFICATIONS,
  type Difference,
  type NotificationSummary,
  type Observation,
} from './compare.js'
import { KeyspaceListener } from './keyspace-listener.js'

/** How the observer learns of changes: the server tells, or it looks from time to time. */
export type ObserverMode = 'notifications' | 'polling'

/** What is known of keys before the first look; `complete`: a key of the pattern that is not among them was not there. */
export interface Baseline {
  readonly keys: ReadonlyMap<string, Observation>
  readonly complete: boolean
}

/** What an observer is to do, and whom it tells. Keys are full keys here. */
export interface KeyObserverConfig {
  readonly displayName: string
  readonly keys: readonly string[]
  /** Instead of `keys`. */
  readonly pattern: string | undefined
  readonly notifications: 'auto' | 'off'
  readonly exactBytes: number
  readonly baseline: Baseline | undefined
  intervalMs(): number
  keepAlive(): boolean
  onDifference(key: string, difference: Difference): void
  /** A first look was taken at every key; what is told from now on is complete. */
  onReady(): void
  /** Once for each time of trouble. */
  onOutage(error: unknown): void
  /** Now and then, all being well. */
  onCheck(): void
}

interface TrackedKey extends Scheduled {
  readonly key: string
  observation: Observation
}

/** A pause between looks that follow from news, so that a key that is written all the time costs little. */
const MIN_READ_GAP_MS = 20
/** While the server tells of writes, every tenth look suffices as a check. */
const INTERVALS_PER_CHECK = 10
const MAX_KEYS_PER_READ = 100
const RETRY_MS = 1_000

/**
 * Looks at keys again and again and tells what is different. News from the server only say when to look, so that
 * nothing depends on their arriving: a check now and then, and a look at everything after each gap, find the rest.
 */
export class KeyObserver {
  readonly #runtime: LockRuntime
  readonly #config: KeyObserverConfig
  readonly #listener: KeyspaceListener
  readonly #stop = new Interrupt()
  readonly #tracked = new Map<string, TrackedKey>()
  /** The keys that have a TTL, ordered by expiry. */
  readonly #expiries = new Schedule<TrackedKey>()
  #notified = new Map<string, NotificationSummary>()
  readonly #sampled = new Set<string>()
  #coverage: WatchNotificationsReply['coverage'] = 'none'
  /** The server tells, but something was found that it had not told. */
  #missedNotification = false
  #ready = false
  #inOutage = false
  /** News may have been missed since the last look at everything. */
  #mayHaveGap = true
  #lastReadAtMs = -Infinity
  #lastFullReadAtMs = -Infinity
  #lastCoverageCheckAtMs = -Infinity
  #fullReadDue = true
  #retryAtMs = -Infinity
  #timer: Timer | undefined
  #resume: (() => void) | undefined

  constructor(runtime: LockRuntime, config: KeyObserverConfig) {
    this.#runtime = runtime
    this.#config = config
    this.#listener = new KeyspaceListener(runtime.commands.engine, runtime.clock, {
      onNotification: (notification) => {
        this.#onNotification(notification)
      },
      onGap: () => {
        this.#mayHaveGap = true
        this.#fullReadDue = true
        this.#scheduleNextPoll()
      },
      onDown: () => {
        this.#scheduleNextPoll()
      },
    })
  }

  get mode(): ObserverMode {
    return this.#coverage === 'all' && this.#listener.live && !this.#missedNotification
      ? 'notifications'
      : 'polling'
  }

  /** What was seen last of every key. */
  *observations(): Iterable<readonly [string, Observation]> {
    for (const [key, tracked] of this.#tracked) yield [key, tracked.observation]
  }

  /** Observes until it is stopped. @throws EngineError when the user's client is closed */
  async run(): Promise<void> {
    try {
      do await this.#tryPoll()
      while (await this.#sleep())
    } finally {
      this.#listener.close()
      this.#timer?.cancel()
    }
  }

  /** Ends `run`, also in the middle of a command. */
  stop(): void {
    this.#stop.fire(new Error('the watch has ended'))
    this.#timer?.cancel()
    this.#listener.close()
    this.#resume?.()
  }

  /** Interval or keeping alive are other ones from now on. */
  reschedule(): void {
    this.#scheduleNextPoll()
  }

  #onNotification({ key, event }: KeyEvent): void {
    if (this.#stop.fired) return
    this.#notified.set(key, addNotification(this.#notified.get(key) ?? NO_NOTIFICATIONS, event))
    this.#scheduleNextPoll()
  }

  async #tryPoll(): Promise<void> {
    const notified = this.#notified
    this.#notified = new Map()
    try {
      await this.#poll(notified)
      this.#inOutage = false
    } catch (error) {
      if (this.#stop.fired) return
      if (error instanceof EngineError && error.kind === 'closed') throw error
      this.#retryLater(notified)
      if (!this.#inOutage) this.#config.onOutage(error)
      this.#inOutage = true
    }
  }

  #retryLater(notified: ReadonlyMap<string, NotificationSummary>): void {
    for (const [key, older] of notified) {
      const newer = this.#notified.get(key) ?? NO_NOTIFICATIONS
      this.#notified.set(key, { gone: newer.gone ?? older.gone, written: newer.written || older.written })
    }
    this.#mayHaveGap = true
    this.#fullReadDue = true
    this.#retryAtMs = this.#runtime.clock.now() + Math.min(this.#config.intervalMs(), RETRY_MS)
  }

  async #poll(notified: ReadonlyMap<string, NotificationSummary>): Promise<void> {
    const { clock } = this.#runtime
    if (clock.now() >= this.#nextCoverageCheckAtMs) await this.#checkCoverage()
    this.#lastReadAtMs = clock.now()
    if (!this.#fullReadDue && clock.now() < this.#nextFullReadAtMs) {
      await this.#readKeys([...new Set([...notified.keys(), ...this.#takeExpiredKeys()])], notified)
      return
    }
    const hadGap = this.#mayHaveGap
    this.#mayHaveGap = false
    this.#fullReadDue = false
    this.#lastFullReadAtMs = clock.now()
    const missedKey = await this.#readKeys(await this.#listKeys(), notified)
    if (!this.#ready) {
      this.#ready = true
      if (this.#config.pattern === undefined)
        warnAboutLiteralPatterns(this.#runtime.commands.engine.keyPrefix, this.observations())
      this.#config.onReady()
    } else if (missedKey !== undefined && !hadGap) this.#onMissedChange(missedKey)
  }

  get #nextCoverageCheckAtMs(): number {
    return this.#lastCoverageCheckAtMs + this.#config.intervalMs() * INTERVALS_PER_CHECK
  }

  get #nextFullReadAtMs(): number {
    return (
      this.#lastFullReadAtMs +
      this.#config.intervalMs() * (this.mode === 'notifications' ? INTERVALS_PER_CHECK : 1)
    )
  }

  /** Asks whether the server tells of writes, which may change, and listens if so. */
  async #checkCoverage(): Promise<void> {
    const { notifications, displayName } = this.#config
    const first = this.#lastCoverageCheckAtMs === -Infinity
    const coverage =
      notifications === 'off' ? 'none' : (await this.#send({ op: 'watch.notifications' })).coverage
    this.#lastCoverageCheckAtMs = this.#runtime.clock.now()
    this.#coverage = coverage
    this.#missedNotification = false
    if (coverage === 'none') this.#listener.close()
    else if (!this.#listener.live) {
      await this.#listener.open(this.#topics(), this.#runtime.commands.timeoutMs)
      this.#mayHaveGap = true
      this.#fullReadDue = true
    }
    if (first && this.mode === 'polling' && notifications === 'auto')
      diagnose(
        displayName,
        'watch-polling',
        `The watch of ${displayName} polls: the server does not tell of all writes`,
      )
    this.#config.onCheck()
  }

  #topics(): readonly KeyTopic[] {
    const { keys, pattern } = this.#config
    if (pattern !== undefined) return [{ kind: 'pattern', name: pattern }]
    return keys.map((name) => ({ kind: 'key', name }))
  }

  /** A database emptied at once, for instance, is told of by nobody; neither is a write where we listen in vain. */
  #onMissedChange(key: string): void {
    if (this.mode !== 'notifications') return
    this.#missedNotification = true
    this.#listener.check()
    const { displayName } = this.#config
    diagnose(
      displayName,
      'watch-missed',
      `The watch of ${displayName} found a change of '${printable(key)}' that it had not been told`,
    )
  }

  /** Every key to be looked at, with those that are known and may be gone. */
  async #listKeys(): Promise<readonly string[]> {
    const { keys, pattern, baseline } = this.#config
    if (pattern === undefined) return keys
    const all = new Set(this.#tracked.keys())
    if (!this.#ready && baseline !== undefined) for (const key of baseline.keys.keys()) all.add(key)
    for (let cursor = ''; cursor !== '0';) {
      const reply = await this.#send({ op: 'watch.scan', pattern, cursor: cursor === '' ? '0' : cursor })
      for (const key of reply.keys) all.add(key)
      cursor = reply.cursor
    }
    return [...all]
  }

  #takeExpiredKeys(): readonly string[] {
    const nowMs = this.#runtime.clock.now()
    const keys: string[] = []
    for (
      let first = this.#expiries.first;
      first !== undefined && first.dueAtMs <= nowMs;
      first = this.#expiries.first
    ) {
      this.#expiries.remove(first)
      keys.push(first.key)
    }
    return keys
  }

  /** Looks at keys and tells what is different; answers one of those that had changed unheard. */
  async #readKeys(
    keys: readonly string[],
    notified: ReadonlyMap<string, NotificationSummary>,
  ): Promise<string | undefined> {
    const { exactBytes } = this.#config
    let missedKey: string | undefined
    for (const batch of this.#batches(keys)) {
      for (let unread = batch; unread.length > 0;) {
        const sentAtMs = this.#runtime.clock.now()
        const { snapshots } = await this.#send({ op: 'watch.snapshot', keys: unread, exactBytes })
        if (snapshots.length === 0) throw new Error('A look at keys was answered with none')
        const receivedAtMs = this.#runtime.clock.now()
        snapshots.forEach((snapshot, i) => {
          const key = unread[i] ?? ''
          const wasMissed = this.#compare(key, toObservation(snapshot, sentAtMs, receivedAtMs), {
            notified: notified.get(key),
            receivedAtMs,
          })
          if (wasMissed) missedKey ??= key
        })
        unread = unread.slice(snapshots.length)
      }
    }
    return missedKey
  }

  #batches(keys: readonly string[]): readonly (readonly string[])[] {
    const { engine } = this.#runtime.commands
    const open = new Map<string, string[]>()
    const batches: string[][] = []
    for (const key of keys) {
      const batchKey = engine.batchKey(key)
      const batch = open.get(batchKey)
      if (batch !== undefined && batch.length < MAX_KEYS_PER_READ) batch.push(key)
      else {
        const newBatch = [key]
        open.set(batchKey, newBatch)
        batches.push(newBatch)
      }
    }
    return batches
  }

  /** Whether the key had changed and nobody had told. */
  #compare(
    key: string,
    current: Observation,
    { notified, receivedAtMs }: { notified: NotificationSummary | undefined; receivedAtMs: number },
  ): boolean {
    const before = this.#previousObservation(key)
    this.#remember(key, current)
    if (before === undefined) return false
    const found = differences(before, {
      snapshot: current.snapshot,
      notified: notified ?? NO_NOTIFICATIONS,
      receivedAtMs,
    })
    for (const difference of found) this.#config.onDifference(key, difference)
    return notified === undefined && !this.#notified.has(key) && found.some(({ event }) => event !== 'expire')
  }

  /** What was known; undefined: this is the first look, and there is nothing to compare. */
  #previousObservation(key: string): Observation | undefined {
    const tracked = this.#tracked.get(key)
    if (tracked !== undefined) return tracked.observation
    const { pattern, baseline } = this.#config
    const absent = toObservation(ABSENT, 0, 0)
    if (this.#ready) return pattern === undefined ? undefined : absent
    return baseline?.keys.get(key) ?? (baseline?.complete === true ? absent : undefined)
  }

  #remember(key: string, current: Observation): void {
    const tracked = this.#tracked.get(key) ?? { key, observation: current, dueAtMs: 0, heapIndex: -1 }
    tracked.observation = current
    this.#expiries.remove(tracked)
    if (current.snapshot.type === undefined && this.#config.pattern !== undefined) {
      this.#tracked.delete(key)
      return
    }
    this.#tracked.set(key, tracked)
    if (current.latestExpiryMs !== Infinity) this.#expiries.put(tracked, current.latestExpiryMs + 1)
    this.#reportSampling(key, current.snapshot)
  }

  #reportSampling(key: string, { exact, type }: KeySnapshot): void {
    if (exact || type === 'stream' || this.#sampled.has(key)) return
    this.#sampled.add(key)
    const { displayName, exactBytes } = this.#config
    const why = `'${printable(key)}' is larger than ${String(exactBytes)} bytes and compared by a sample`
    diagnose(displayName, 'watch-sampled', `The watch of ${displayName}: ${why}`)
  }

  #send<O extends Operation>(operation: O): Promise<ReplyOf<O>> {
    const { commands, clock } = this.#runtime
    return commands.send(operation, newDelivery(), {
      deadlineMs: clock.now() + commands.timeoutMs,
      keepAlive: this.#config.keepAlive(),
      interrupt: this.#stop,
    })
  }

  /** Sleeps until there is something to do; false: it was stopped. */
  async #sleep(): Promise<boolean> {
    await new Promise<void>((resolve) => {
      this.#resume = () => {
        this.#resume = undefined
        resolve()
      }
      if (this.#stop.fired) this.#resume()
      else this.#scheduleNextPoll()
    })
    return !this.#stop.fired
  }

  /** Goes on sleeping for as long as there is nothing to do. */
  #scheduleNextPoll(): void {
    this.#timer?.cancel()
    if (this.#resume === undefined) return
    const delayMs = this.#nextPollAtMs() - this.#runtime.clock.now()
    if (delayMs <= 0) {
      this.#resume()
      return
    }
    const timer = (): void => this.#resume?.()
    this.#timer = this.#runtime.clock.setTimer(timer, delayMs, this.#config.keepAlive())
  }

  #nextPollAtMs(): number {
    const earliestMs = this.#lastReadAtMs + MIN_READ_GAP_MS
    const nextNotifiedMs = this.#notified.size > 0 || this.#fullReadDue ? earliestMs : Infinity
    const nextExpiryMs = Math.max(this.#expiries.first?.dueAtMs ?? Infinity, earliestMs)
    return Math.max(
      Math.min(this.#nextFullReadAtMs, this.#nextCoverageCheckAtMs, nextNotifiedMs, nextExpiryMs),
      this.#retryAtMs,
    )
  }
}

const warnedNames = new Set<string>()

/** Tells, once for each name, of a key that is not there and is called like a pattern: most likely all that fit were meant. */
function warnAboutLiteralPatterns(prefix: string, snapshots: Iterable<readonly [string, Observation]>): void {
  for (const [key, { snapshot }] of snapshots) {
    const name = key.slice(prefix.length)
    if (snapshot.type !== undefined || !name.includes('*') || warnedNames.has(name)) continue
    warnedNames.add(name)
    const message =
      `watch('${name}') watches the one key of that very name, which does not exist. ` +
      `For all keys that fit: watch({ pattern: '${name}' })`
    diagnose(`'${name}'`, 'watch-pattern', message)
    warn('HOLDFAST_WATCH', message, name)
  }
}
