import { abbreviate } from '../util/abbreviate.ts'
import type { Timer } from '../util/clock.ts'
import { diagnose, warn } from '../diagnostics.ts'
import { EngineError, newDelivery, type KeyTopic, type KeyEvent } from '../engine/engine.ts'
import type { KeySnapshot, Operation, ReplyOf, WatchNotificationsReply } from '../engine/operations.ts'
import { printable } from '../identity.ts'
import { Interrupt } from '../lease/commands/interrupt.ts'
import type { LockRuntime } from '../lease/waiting/lock-runtime.ts'
import { Schedule, type Scheduled } from '../lease/hold/schedule.ts'
import { splitIntoBatches } from './batches.ts'
import {
  ABSENT,
  findDifferences,
  addNotification,
  toObservation,
  NO_NOTIFICATIONS,
  type Difference,
  type NotificationSummary,
  type Observation,
} from './compare.ts'
import { KeyspaceListener } from './keyspace-listener.ts'
import { addIfNew } from '../util/objects.ts'

/** How the observer detects changes: through keyspace notifications, or by polling. */
export type ObserverMode = 'notifications' | 'polling'

/**
 * The previously known state of the watched keys, with which the observer compares its first read. If
 * `complete` is true, `keys` contains every key that matched the pattern at that time, so any other matching
 * key is reported as new.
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
  /**
   * Called after each successful check of the server's keyspace notification settings. That check runs once
   * every 10 poll intervals.
   */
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
/**
 * The observer checks the server's notification settings once in this many poll intervals. While
 * notifications work, it also re-reads all keys at this rate, in case a notification was lost.
 */
const POLL_INTERVALS_PER_CHECK = 10
/** Polling also hashes values of up to this many times `exactUpTo`, but less often. That takes about 10 ms for 1 MiB. */
const WHOLE_SIZE_FACTOR = 16
const RETRY_DELAY_MS = 1_000

/**
 * Reads keys repeatedly and reports how they differ from the previous read. A keyspace notification only
 * makes the next read happen sooner, so a lost notification is harmless. All keys are also read periodically,
 * and whenever an interrupted subscription is restored.
 */
export class KeyObserver {
  readonly #runtime: LockRuntime
  readonly #config: KeyObserverConfig
  readonly #listener: KeyspaceListener
  readonly #interruptOnStop = new Interrupt()
  readonly #trackedKeys = new Map<string, TrackedKey>()
  /** The keys that have a TTL, ordered by expiry. */
  readonly #expirySchedule = new Schedule<TrackedKey>()
  #notificationsByKey = new Map<string, NotificationSummary>()
  readonly #sampledKeys = new Set<string>()
  #notificationCoverage: WatchNotificationsReply['coverage'] = 'none'
  /**
   * Whether a read found a change for which no notification arrived. If so, the observer polls until it next
   * checks the server's notification settings.
   */
  #missedNotification = false
  #ready = false
  #inOutage = false
  /** Whether notifications may have been lost since the last time that all keys were read. */
  #mayHaveLostNotifications = true
  #lastReadAtMs = -Infinity
  #lastFullReadAtMs = -Infinity
  #lastSettingsCheckAtMs = -Infinity
  #fullReadDue = true
  #retryAtMs = -Infinity
  #timer: Timer | undefined
  #resumeFromSleep: (() => void) | undefined

  constructor(runtime: LockRuntime, config: KeyObserverConfig) {
    this.#runtime = runtime
    this.#config = config
    this.#listener = new KeyspaceListener(runtime.commands.engine, runtime.clock, {
      onNotification: (notification) => {
        this.#onNotification(notification)
      },
      onGap: () => {
        this.#mayHaveLostNotifications = true
        this.#fullReadDue = true
        this.scheduleNextPoll()
      },
      onDown: () => {
        this.scheduleNextPoll()
      },
    })
  }

  get mode(): ObserverMode {
    return this.#notificationCoverage === 'all' && this.#listener.live && !this.#missedNotification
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
    this.#interruptOnStop.fire(new Error('the watch has ended'))
    this.#timer?.cancel()
    this.#listener.close()
    this.#resumeFromSleep?.()
  }

  #onNotification({ key, event }: KeyEvent): void {
    if (this.#interruptOnStop.fired) return
    this.#notificationsByKey.set(
      key,
      addNotification(this.#notificationsByKey.get(key) ?? NO_NOTIFICATIONS, event),
    )
    this.scheduleNextPoll()
  }

  async #tryPoll(): Promise<void> {
    const notificationsByKey = this.#notificationsByKey
    this.#notificationsByKey = new Map()
    try {
      await this.#poll(notificationsByKey)
      this.#inOutage = false
    } catch (error) {
      if (this.#interruptOnStop.fired) return
      if (error instanceof EngineError && error.kind === 'closed') throw error
      this.#retryLater(notificationsByKey)
      if (!this.#inOutage) this.#config.onOutage(error)
      this.#inOutage = true
    }
  }

  #retryLater(notificationsByKey: ReadonlyMap<string, NotificationSummary>): void {
    for (const [key, olderSummary] of notificationsByKey) {
      const newerSummary = this.#notificationsByKey.get(key) ?? NO_NOTIFICATIONS
      this.#notificationsByKey.set(key, {
        gone: newerSummary.gone ?? olderSummary.gone,
        written: newerSummary.written || olderSummary.written,
      })
    }
    this.#mayHaveLostNotifications = true
    this.#fullReadDue = true
    this.#retryAtMs = this.#runtime.clock.now() + Math.min(this.#config.intervalMs(), RETRY_DELAY_MS)
  }

  async #poll(notificationsByKey: ReadonlyMap<string, NotificationSummary>): Promise<void> {
    const { clock } = this.#runtime
    if (clock.now() >= this.#nextSettingsCheckAtMs) await this.#checkNotificationSettings()
    this.#lastReadAtMs = clock.now()
    if (!this.#fullReadDue && clock.now() < this.#nextFullReadAtMs) {
      await this.#readKeys(
        [...new Set([...notificationsByKey.keys(), ...this.#takeExpiredKeys()])],
        notificationsByKey,
      )
      return
    }
    const mayHaveLostNotifications = this.#mayHaveLostNotifications
    this.#mayHaveLostNotifications = false
    this.#fullReadDue = false
    this.#lastFullReadAtMs = clock.now()
    const silentlyChangedKey = await this.#readKeys(await this.#listKeys(), notificationsByKey)
    if (!this.#ready) {
      this.#ready = true
      if (this.#config.pattern === undefined)
        warnAboutLiteralPatterns(this.#runtime.commands.engine.keyPrefix, this.observations())
      this.#config.onReady()
    } else if (silentlyChangedKey !== undefined && !mayHaveLostNotifications)
      this.#onMissedChange(silentlyChangedKey)
  }

  get #nextSettingsCheckAtMs(): number {
    return this.#lastSettingsCheckAtMs + this.#config.intervalMs() * POLL_INTERVALS_PER_CHECK
  }

  get #nextFullReadAtMs(): number {
    return (
      this.#lastFullReadAtMs +
      this.#config.intervalMs() * (this.mode === 'notifications' ? POLL_INTERVALS_PER_CHECK : 1)
    )
  }

  /**
   * Queries which keyspace notifications the server sends, and subscribes if it sends any. The query is
   * repeated periodically, because the server's configuration can change at run time.
   */
  async #checkNotificationSettings(): Promise<void> {
    const { notifications, displayName } = this.#config
    const isFirstCheck = this.#lastSettingsCheckAtMs === -Infinity
    const coverage =
      notifications === 'off' ? 'none' : (await this.#send({ op: 'watch.notifications' })).coverage
    this.#lastSettingsCheckAtMs = this.#runtime.clock.now()
    this.#notificationCoverage = coverage
    this.#missedNotification = false
    if (coverage === 'none') this.#listener.close()
    else if (!this.#listener.live) {
      await this.#listener.open(this.#listTopics(), this.#runtime.commands.timeoutMs)
      this.#mayHaveLostNotifications = true
      this.#fullReadDue = true
    }
    if (isFirstCheck && this.mode === 'polling' && notifications === 'auto')
      diagnose(
        displayName,
        'watch-polling',
        `The watch of ${displayName} uses polling because keyspace notifications do not cover every write`,
      )
    this.#config.onCheck()
  }

  #listTopics(): readonly KeyTopic[] {
    const { keys, pattern } = this.#config
    if (pattern !== undefined) return [{ kind: 'pattern', name: pattern }]
    return keys.map((name) => ({ kind: 'key', name }))
  }

  /**
   * Switches to polling after a key changed without a notification. Either the command that changed the key
   * sends no notification (FLUSHDB, for example), or the subscriber connection is dead.
   */
  #onMissedChange(key: string): void {
    if (this.mode !== 'notifications') return
    this.#missedNotification = true
    this.#listener.check()
    const { displayName } = this.#config
    diagnose(
      displayName,
      'watch-missed',
      `The watch of ${displayName} found a change to '${printable(abbreviate(key))}' for which no notification arrived`,
    )
  }

  /**
   * Lists all keys that the watch must read. For a pattern, the list also includes the keys that matched
   * earlier, so that their removal is detected.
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
      let nextToExpire = this.#expirySchedule.first;
      nextToExpire !== undefined && nextToExpire.dueAtMs <= nowMs;
      nextToExpire = this.#expirySchedule.first
    ) {
      this.#expirySchedule.remove(nextToExpire)
      keys.push(nextToExpire.key)
    }
    return keys
  }

  /**
   * Reads the keys and reports how each has changed since its previous read. Returns the first key that
   * changed without a notification, if there is one.
   */
  async #readKeys(
    keys: readonly string[],
    notificationsByKey: ReadonlyMap<string, NotificationSummary>,
  ): Promise<string | undefined> {
    const { exactBytes } = this.#config
    const sizes = { exactBytes, wholeBytes: this.mode === 'polling' ? exactBytes * WHOLE_SIZE_FACTOR : 0 }
    const quietKeys = keys.filter((key) => !notificationsByKey.has(key))
    const memos = new Map(
      quietKeys.map((key) => [key, this.#trackedKeys.get(key)?.observation.snapshot.memo]),
    )
    let unnotifiedChangedKey: string | undefined
    for (const batch of splitIntoBatches(keys, this.#runtime.commands.engine)) {
      for (let unreadKeys = batch; unreadKeys.length > 0;) {
        const sentAtMs = this.#runtime.clock.now()
        const { snapshots } = await this.#send({ op: 'watch.snapshot', keys: unreadKeys, ...sizes, memos })
        if (snapshots.length === 0) throw new Error('The server returned no result for the watched keys')
        const receivedAtMs = this.#runtime.clock.now()
        snapshots.forEach((snapshot, i) => {
          const key = unreadKeys[i] ?? ''
          const changedWithoutNotification = this.#compareAndStore(
            key,
            toObservation(snapshot, sentAtMs, receivedAtMs),
            {
              notified: notificationsByKey.get(key),
              receivedAtMs,
            },
          )
          if (changedWithoutNotification) unnotifiedChangedKey ??= key
        })
        unreadKeys = unreadKeys.slice(snapshots.length)
      }
    }
    return unnotifiedChangedKey
  }

  /**
   * Compares a key's new state with its previous state, reports the differences, and stores the new state.
   * Returns true if the key changed without a notification.
   */
  #compareAndStore(
    key: string,
    observation: Observation,
    { notified, receivedAtMs }: { notified: NotificationSummary | undefined; receivedAtMs: number },
  ): boolean {
    const previousObservation = this.#previousObservation(key)
    this.#storeObservation(key, observation)
    if (previousObservation === undefined) return false
    const differences = findDifferences(previousObservation, {
      snapshot: observation.snapshot,
      notified: notified ?? NO_NOTIFICATIONS,
      receivedAtMs,
    })
    for (const difference of differences) this.#config.onDifference(key, difference)
    return (
      notified === undefined &&
      !this.#notificationsByKey.has(key) &&
      differences.some(({ event }) => event !== 'expire')
    )
  }

  /**
   * Returns the previous state of a key, to compare with the new one. Returns undefined if the key is being
   * read for the first time and no earlier state is known.
   */
  #previousObservation(key: string): Observation | undefined {
    const trackedKey = this.#trackedKeys.get(key)
    if (trackedKey !== undefined) return trackedKey.observation
    const { pattern, baseline } = this.#config
    const absentObservation = toObservation(ABSENT, 0, 0)
    if (this.#ready) return pattern === undefined ? undefined : absentObservation
    return baseline?.keys.get(key) ?? (baseline?.complete === true ? absentObservation : undefined)
  }

  #storeObservation(key: string, observation: Observation): void {
    const trackedKey = this.#trackedKeys.get(key) ?? { key, observation, dueAtMs: 0, heapIndex: -1 }
    trackedKey.observation = observation
    this.#expirySchedule.remove(trackedKey)
    if (observation.snapshot.type === undefined && this.#config.pattern !== undefined) {
      this.#trackedKeys.delete(key)
      return
    }
    this.#trackedKeys.set(key, trackedKey)
    if (observation.latestExpiryMs !== Infinity)
      this.#expirySchedule.put(trackedKey, observation.latestExpiryMs + 1)
    this.#reportSampling(key, observation.snapshot)
  }

  #reportSampling(key: string, { exact, type }: KeySnapshot): void {
    if (exact || type === 'stream' || !addIfNew(this.#sampledKeys, key)) return
    const { displayName, exactBytes } = this.#config
    const samplingNotice = `'${printable(abbreviate(key))}' is larger than ${String(exactBytes)} bytes (exactUpTo), so only a sample of it is compared`
    diagnose(displayName, 'watch-sampled', `The watch of ${displayName}: ${samplingNotice}`)
  }

  #send<O extends Operation>(operation: O): Promise<ReplyOf<O>> {
    const { commands, clock } = this.#runtime
    return commands.send(operation, newDelivery(), {
      deadlineMs: clock.now() + commands.timeoutMs,
      keepAlive: this.#config.keepAlive(),
      interrupt: this.#interruptOnStop,
    })
  }

  /** Waits until the next poll is due. Returns false if the observer was stopped. */
  async #sleep(): Promise<boolean> {
    await new Promise<void>((resolve) => {
      this.#resumeFromSleep = () => {
        this.#resumeFromSleep = undefined
        resolve()
      }
      if (this.#interruptOnStop.fired) this.#resumeFromSleep()
      else this.scheduleNextPoll()
    })
    return !this.#interruptOnStop.fired
  }

  /**
   * Sets the timer for the next poll, or starts the poll if it is due. Does nothing while a poll is running.
   * Call it too when the interval changes, or when the timer should start or stop keeping the process alive.
   */
  scheduleNextPoll(): void {
    this.#timer?.cancel()
    if (this.#resumeFromSleep === undefined) return
    const msUntilNextPoll = this.#nextPollAtMs() - this.#runtime.clock.now()
    if (msUntilNextPoll <= 0) {
      this.#resumeFromSleep()
      return
    }
    const onPollDue = (): void => this.#resumeFromSleep?.()
    this.#timer = this.#runtime.clock.setTimer(onPollDue, msUntilNextPoll, this.#config.keepAlive())
  }

  #nextPollAtMs(): number {
    const earliestReadAtMs = this.#lastReadAtMs + MIN_READ_GAP_MS
    const readForNotificationAtMs =
      this.#notificationsByKey.size > 0 || this.#fullReadDue ? earliestReadAtMs : Infinity
    const readForExpiryAtMs = Math.max(this.#expirySchedule.first?.dueAtMs ?? Infinity, earliestReadAtMs)
    return Math.max(
      Math.min(
        this.#nextFullReadAtMs,
        this.#nextSettingsCheckAtMs,
        readForNotificationAtMs,
        readForExpiryAtMs,
      ),
      this.#retryAtMs,
    )
  }
}

const warnedNames = new Set<string>()

/** Warns, once per name, about a missing key whose name contains `*`: the caller probably meant a pattern. */
function warnAboutLiteralPatterns(
  prefix: string,
  observations: Iterable<readonly [string, Observation]>,
): void {
  for (const [key, { snapshot }] of observations) {
    const name = key.slice(prefix.length)
    if (snapshot.type !== undefined || !name.includes('*') || !addIfNew(warnedNames, name)) continue
    const message =
      `watch('${name}') watches a single key with exactly that name, which does not exist. ` +
      `To watch all matching keys, use watch({ pattern: '${name}' })`
    diagnose(`'${name}'`, 'watch-pattern', message)
    warn('HOLDFAST_WATCH', message, name)
  }
}
