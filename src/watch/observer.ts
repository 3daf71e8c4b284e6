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
  findDifferences,
  addNotification,
  toObservation,
  NO_NOTIFICATIONS,
  type Difference,
  type NotificationSummary,
  type Observation,
} from './compare.js'
import { KeyspaceListener } from './keyspace-listener.js'

/** How the observer detects changes: through keyspace notifications, or by polling. */
export type ObserverMode = 'notifications' | 'polling'

/**
 * The state against which the first read is compared. If `complete` is true, `keys` lists every matching key
 * that existed, so any other matching key is new.
 */
export interface Baseline {
  readonly keys: ReadonlyMap<string, Observation>
  readonly complete: boolean
}

/** The keys, options and callbacks of a `KeyObserver`. Keys and patterns include the client's key prefix. */
export interface KeyObserverConfig {
  readonly displayName: string
  readonly keys: readonly string[]
  /** A glob pattern. If it is set, `keys` is ignored. */
  readonly pattern: string | undefined
  readonly notifications: 'auto' | 'off'
  readonly exactBytes: number
  readonly baseline: Baseline | undefined
  intervalMs(): number
  keepAlive(): boolean
  onDifference(key: string, difference: Difference): void
  /** Called once every key has been read for the first time. */
  onReady(): void
  /** Called for the first failed poll of each outage. */
  onOutage(error: unknown): void
  /** Called after each successful check of the notification settings, which runs every 10 intervals. */
  onCheck(): void
}

interface TrackedKey extends Scheduled {
  readonly key: string
  observation: Observation
}

/**
 * The minimum time between reads triggered by notifications. It limits the cost of a frequently written key.
 */
const MIN_READ_GAP_MS = 20
/** The number of poll intervals between checks of the notification settings, and between safety polls. */
const INTERVALS_PER_CHECK = 10
const MAX_KEYS_PER_READ = 100
const RETRY_MS = 1_000

/**
 * Reads keys repeatedly and reports how they differ from the previous read. Notifications only trigger
 * earlier reads, so losing one is harmless: all keys are also read periodically, and after each gap in the
 * subscription.
 */
export class KeyObserver {
  readonly #runtime: LockRuntime
  readonly #config: KeyObserverConfig
  readonly #listener: KeyspaceListener
  readonly #stop = new Interrupt()
  readonly #trackedKeys = new Map<string, TrackedKey>()
  /** The keys that have a TTL, ordered by expiry. */
  readonly #expiries = new Schedule<TrackedKey>()
  #notificationsByKey = new Map<string, NotificationSummary>()
  readonly #sampledKeys = new Set<string>()
  #coverage: WatchNotificationsReply['coverage'] = 'none'
  /** Whether a read found a change that had no notification. The observer then polls until the next check. */
  #missedNotification = false
  #ready = false
  #inOutage = false
  /** Whether notifications may have been lost since the last full read. */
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

  /** Yields the latest observation of each tracked key. */
  *observations(): Iterable<readonly [string, Observation]> {
    for (const [key, tracked] of this.#trackedKeys) yield [key, tracked.observation]
  }

  /** Observes the keys until `stop()` is called. @throws EngineError if the user's client is closed */
  async run(): Promise<void> {
    try {
      do await this.#tryPoll()
      while (await this.#sleep())
    } finally {
      this.#listener.close()
      this.#timer?.cancel()
    }
  }

  /** Ends `run()`, interrupting any command in flight. */
  stop(): void {
    this.#stop.fire(new Error('the watch has ended'))
    this.#timer?.cancel()
    this.#listener.close()
    this.#resume?.()
  }

  /** Restarts the poll timer after the interval or the keep-alive state has changed. */
  reschedule(): void {
    this.#scheduleNextPoll()
  }

  #onNotification({ key, event }: KeyEvent): void {
    if (this.#stop.fired) return
    this.#notificationsByKey.set(
      key,
      addNotification(this.#notificationsByKey.get(key) ?? NO_NOTIFICATIONS, event),
    )
    this.#scheduleNextPoll()
  }

  async #tryPoll(): Promise<void> {
    const notified = this.#notificationsByKey
    this.#notificationsByKey = new Map()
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
      const newer = this.#notificationsByKey.get(key) ?? NO_NOTIFICATIONS
      this.#notificationsByKey.set(key, {
        gone: newer.gone ?? older.gone,
        written: newer.written || older.written,
      })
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

  /**
   * Queries the server's notification settings, which can change at run time, and subscribes if any are
   * enabled.
   */
  async #checkCoverage(): Promise<void> {
    const { notifications, displayName } = this.#config
    const isFirstCheck = this.#lastCoverageCheckAtMs === -Infinity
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
    if (isFirstCheck && this.mode === 'polling' && notifications === 'auto')
      diagnose(
        displayName,
        'watch-polling',
        `The watch of ${displayName} uses polling because keyspace notifications are not available for all writes`,
      )
    this.#config.onCheck()
  }

  #topics(): readonly KeyTopic[] {
    const { keys, pattern } = this.#config
    if (pattern !== undefined) return [{ kind: 'pattern', name: pattern }]
    return keys.map((name) => ({ kind: 'key', name }))
  }

  /**
   * Falls back to polling after a change that had no notification. Either the command sends none (FLUSHDB,
   * for example), or the subscriber connection is dead.
   */
  #onMissedChange(key: string): void {
    if (this.mode !== 'notifications') return
    this.#missedNotification = true
    this.#listener.check()
    const { displayName } = this.#config
    diagnose(
      displayName,
      'watch-missed',
      `The watch of ${displayName} found a change to '${printable(key)}' for which no notification arrived`,
    )
  }

  /**
   * Lists the keys for a full read. For a pattern, previously seen keys are included to detect their removal.
   */
  async #listKeys(): Promise<readonly string[]> {
    const { keys, pattern, baseline } = this.#config
    if (pattern === undefined) return keys
    const allKeys = new Set(this.#trackedKeys.keys())
    if (!this.#ready && baseline !== undefined) for (const key of baseline.keys.keys()) allKeys.add(key)
    for (let cursor = ''; cursor !== '0';) {
      const reply = await this.#send({ op: 'watch.scan', pattern, cursor: cursor === '' ? '0' : cursor })
      for (const key of reply.keys) allKeys.add(key)
      cursor = reply.cursor
    }
    return [...allKeys]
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

  /**
   * Reads the keys and reports their differences. Returns the first key that changed without a notification.
   */
  async #readKeys(
    keys: readonly string[],
    notified: ReadonlyMap<string, NotificationSummary>,
  ): Promise<string | undefined> {
    const { exactBytes } = this.#config
    let missedKey: string | undefined
    for (const batch of this.#splitIntoBatches(keys)) {
      for (let unreadKeys = batch; unreadKeys.length > 0;) {
        const sentAtMs = this.#runtime.clock.now()
        const { snapshots } = await this.#send({ op: 'watch.snapshot', keys: unreadKeys, exactBytes })
        if (snapshots.length === 0) throw new Error('The server returned no result for the watched keys')
        const receivedAtMs = this.#runtime.clock.now()
        snapshots.forEach((snapshot, i) => {
          const key = unreadKeys[i] ?? ''
          const wasMissed = this.#compare(key, toObservation(snapshot, sentAtMs, receivedAtMs), {
            notified: notified.get(key),
            receivedAtMs,
          })
          if (wasMissed) missedKey ??= key
        })
        unreadKeys = unreadKeys.slice(snapshots.length)
      }
    }
    return missedKey
  }

  #splitIntoBatches(keys: readonly string[]): readonly (readonly string[])[] {
    const { engine } = this.#runtime.commands
    const openBatches = new Map<string, string[]>()
    const batches: string[][] = []
    for (const key of keys) {
      const batchKey = engine.batchKey(key)
      const batch = openBatches.get(batchKey)
      if (batch !== undefined && batch.length < MAX_KEYS_PER_READ) batch.push(key)
      else {
        const newBatch = [key]
        openBatches.set(batchKey, newBatch)
        batches.push(newBatch)
      }
    }
    return batches
  }

  /**
   * Stores an observation and reports its differences. Returns whether the key changed without a
   * notification.
   */
  #compare(
    key: string,
    current: Observation,
    { notified, receivedAtMs }: { notified: NotificationSummary | undefined; receivedAtMs: number },
  ): boolean {
    const before = this.#previousObservation(key)
    this.#storeObservation(key, current)
    if (before === undefined) return false
    const changes = findDifferences(before, {
      snapshot: current.snapshot,
      notified: notified ?? NO_NOTIFICATIONS,
      receivedAtMs,
    })
    for (const difference of changes) this.#config.onDifference(key, difference)
    return (
      notified === undefined &&
      !this.#notificationsByKey.has(key) &&
      changes.some(({ event }) => event !== 'expire')
    )
  }

  /** Returns the observation to compare against, or undefined on a first read that has no baseline. */
  #previousObservation(key: string): Observation | undefined {
    const tracked = this.#trackedKeys.get(key)
    if (tracked !== undefined) return tracked.observation
    const { pattern, baseline } = this.#config
    const absent = toObservation(ABSENT, 0, 0)
    if (this.#ready) return pattern === undefined ? undefined : absent
    return baseline?.keys.get(key) ?? (baseline?.complete === true ? absent : undefined)
  }

  #storeObservation(key: string, current: Observation): void {
    const tracked = this.#trackedKeys.get(key) ?? { key, observation: current, dueAtMs: 0, heapIndex: -1 }
    tracked.observation = current
    this.#expiries.remove(tracked)
    if (current.snapshot.type === undefined && this.#config.pattern !== undefined) {
      this.#trackedKeys.delete(key)
      return
    }
    this.#trackedKeys.set(key, tracked)
    if (current.latestExpiryMs !== Infinity) this.#expiries.put(tracked, current.latestExpiryMs + 1)
    this.#reportSampling(key, current.snapshot)
  }

  #reportSampling(key: string, { exact, type }: KeySnapshot): void {
    if (exact || type === 'stream' || this.#sampledKeys.has(key)) return
    this.#sampledKeys.add(key)
    const { displayName, exactBytes } = this.#config
    const why = `'${printable(key)}' is larger than ${String(exactBytes)} bytes (exactUpTo), so only a sample of it is compared`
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

  /** Waits until the next poll is due. Returns false if the observer was stopped. */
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

  /**
   * Sets the timer for the next poll, or starts the poll if it is due. Does nothing while a poll is running.
   */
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
    const nextNotifiedMs = this.#notificationsByKey.size > 0 || this.#fullReadDue ? earliestMs : Infinity
    const nextExpiryMs = Math.max(this.#expiries.first?.dueAtMs ?? Infinity, earliestMs)
    return Math.max(
      Math.min(this.#nextFullReadAtMs, this.#nextCoverageCheckAtMs, nextNotifiedMs, nextExpiryMs),
      this.#retryAtMs,
    )
  }
}

const warnedNames = new Set<string>()

/** Warns, once per name, about a missing key whose name contains `*`: the caller probably meant a pattern. */
function warnAboutLiteralPatterns(prefix: string, snapshots: Iterable<readonly [string, Observation]>): void {
  for (const [key, { snapshot }] of snapshots) {
    const name = key.slice(prefix.length)
    if (snapshot.type !== undefined || !name.includes('*') || warnedNames.has(name)) continue
    warnedNames.add(name)
    const message =
      `watch('${name}') watches a single key with exactly that name, which does not exist. ` +
      `To watch all matching keys, use watch({ pattern: '${name}' })`
    diagnose(`'${name}'`, 'watch-pattern', message)
    warn('HOLDFAST_WATCH', message, name)
  }
}
