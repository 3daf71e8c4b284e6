import { resolveDoctorOptions, type ExaminationOptions } from './doctor/doctor-options.js'
import { examineAll, reportOnEnsemble, reportUnreachable, type Patient } from './doctor/doctor.js'
import type { DoctorReport } from './doctor/report.js'
import type { LockTable, Topic } from './engine/engine.js'
import { ClosedError, UnavailableError } from './errors.js'
import { checkPolicy, exponentialBackoff } from './lease/targets/backoff.js'
import type { Lease } from './lease/hold/lease.js'
import { Runtime } from './lease/runtime.js'
import { LOCK_TYPES } from './lease/targets/lock-type-table.js'
import type { Target } from './lease/targets/target.js'
import { FencedLockImpl, type FencedLock } from './locks/fenced-lock.js'
import type {
  ExclusiveLock,
  FairLock,
  FairLockOptions,
  Lock,
  LockOptions,
  Mutex,
  ReadWriteLock,
  SpinLock,
  SpinLockOptions,
} from './locks/lock.js'
import { PlainLeaseLock, SingleLock, type Reentry } from './locks/single-lock.js'
import { LeaderElection, type Leader } from './locks/leader.js'
import { MultiLockImpl, type MultiLock } from './locks/multi-lock.js'
import { createQuorumLock, RedLockImpl, type RedLock, type RedLockOptions } from './locks/red-lock.js'
import { CountDownLatchImpl, type CountDownLatch } from './synchronizers/count-down-latch.js'
import {
  PermitSemaphoreImpl,
  type PermitSemaphore,
  type PermitSemaphoreOptions,
} from './synchronizers/permit-semaphore/permit-semaphore.js'
import { SemaphoreImpl, type Semaphore, type SemaphoreOptions } from './synchronizers/semaphore/semaphore.js'
import {
  checkMappedName,
  checkName,
  describeValue,
  checkDuration,
  rejectUnknownKeys,
  checkInteger,
} from './options/option-checks.js'
import {
  nestingOption,
  resolveHoldfastOptions,
  type HoldfastOptions,
  type Nesting,
  type NestingOptions,
  type ResolvedHoldfastOptions,
} from './options/options.js'
import { allLocks, resolvePattern, type LockInUse, type LocksOptions } from './inspect/all-locks.js'
import { lockTable } from './inspect/lock-table.js'
import { ownLocks, type OwnLock } from './inspect/own-locks.js'
import { PreparedBackend, type Backend } from './engine/backend.js'
import { connectBackend, onClient } from './stores/connect.js'
import { collectZooKeeperFacts } from './stores/zookeeper/backend.js'
import {
  resolveWatchKeys,
  resolveWatchOptions,
  type WatchKeys,
  type WatchOptions,
} from './watch/watch-options.js'
import { DataWatch, type Watch } from './watch/watch.js'

/** How to close. */
export interface CloseOptions {
  /**
   * How long held leases may go on before they are ended, in milliseconds. 0…2^53−1. Of several calls the one counts that
   * ends it first. @defaultValue 10 000, or what another call has said
   */
  readonly drain?: number | undefined
}

/** What `doctor()` is to look at. */
export interface DoctorOptions extends ExaminationOptions {
  /** The members of a red lock, to be examined and compared. @defaultValue none */
  readonly members?: readonly Holdfast[] | undefined
}

/** What a `Holdfast` has to do right now. */
export interface HoldfastStats {
  /** Owners that hold a lock, and handles of bare permits that were not given back. */
  readonly held: number
  /** Calls that have not got their lock yet. */
  readonly waiting: number
  /** Locks, semaphores and latches with at least one waiting call. */
  readonly queues: number
  /** Alias of `queues`, kept for compatibility. */
  readonly contests: number
  /** Releases under way. */
  readonly pending: number
  /** Calls of unknown outcome that are being undone. */
  readonly compensating: number
}

const LOCK_KEYS: ReadonlySet<string> = new Set<keyof LockOptions>(['reentrant', 'nesting'])
const NESTING_KEYS: ReadonlySet<string> = new Set<keyof NestingOptions>(['nesting'])
const PERMIT_SEMAPHORE_KEYS: ReadonlySet<string> = new Set<keyof PermitSemaphoreOptions>(['permits'])
const CLOSE_KEYS: ReadonlySet<string> = new Set<keyof CloseOptions>(['drain'])
const SPIN_KEYS: ReadonlySet<string> = new Set<keyof SpinLockOptions>(['backoff', 'nesting'])
const DEFAULT_BACKOFF = exponentialBackoff()

/** Makes every lock. One per process and server is enough; it owns the watchdog and the subscriber connection. */
export class Holdfast implements AsyncDisposable {
  readonly #settings: ResolvedHoldfastOptions
  readonly #runtime: Runtime
  readonly #backing: Backend
  #closed: Promise<void> | undefined

  /**
   * On a client of yours, recognised by shape: ioredis 5 or 6, iovalkey, node-redis or @redis/client 5 or 6, valkey-glide 2, or a pool of pg, postgres or mysql2.
   * No I/O. The client stays yours: it is never closed, and none of its settings are relied on.
   * @throws TypeError for something that is not a client or is in subscriber mode, and for bad options
   */
  constructor(client: object, options?: HoldfastOptions) {
    this.#settings = resolveHoldfastOptions(options)
    this.#backing =
      client instanceof PreparedBackend ? client.make(this.#settings) : onClient(client, this.#settings)
    this.#runtime = new Runtime(this.#backing.engine, this.#settings)
    // Passed on as it is: `process.once('SIGTERM', holdfast.close)`, `server.closed.finally(holdfast.close)`.
    this.close = this.close.bind(this)
  }

  /**
   * Connects to the store at an address, and resolves when the server has answered. `docs/addresses.md` lists the
   * forms, parameters and TLS settings.
   *
   * It uses the first client that is installed: ioredis, redis, valkey-glide, iovalkey or `@redis/client`; pg or
   * postgres; mysql2 or mariadb. ZooKeeper needs none. `memory:` is a private store, and `memory:x` is shared within
   * this process.
   * @throws TypeError for a malformed address, and if no client is installed; UnavailableError if the server refuses,
   * or has not answered within the longer of `commandTimeout` and `unavailableAfter` (plus up to 2 s to find the cause)
   */
  static async connect(url: string, options?: HoldfastOptions): Promise<Holdfast> {
    const store = await connectBackend(url, resolveHoldfastOptions(options))
    try {
      const holdfast = new Holdfast(store.backend, options)
      holdfast.#runtime.commands.markReached()
      return holdfast
    } catch (error) {
      await store.abandon()
      throw error
    }
  }

  /**
   * Runs the doctor on an address, and reports a failure to connect as a finding. ZooKeeper servers are examined even if
   * they have no quorum. `settings` are the options of {@link Holdfast.connect}.
   * @example
   * ```ts
   * const report = await Holdfast.doctor('zookeeper://a:2181,b:2181,c:2181/locks')
   * console.log(report.text())
   * ```
   * @throws TypeError or RangeError for a bad address or option
   */
  static async doctor(
    url: string,
    options: ExaminationOptions = {},
    settings?: HoldfastOptions,
  ): Promise<DoctorReport> {
    resolveDoctorOptions(options)
    const ensemble = await collectZooKeeperFacts(url, resolveHoldfastOptions(settings))
    if (ensemble !== undefined) return reportOnEnsemble(ensemble)
    let holdfast: Holdfast | undefined
    try {
      holdfast = await Holdfast.connect(url, settings)
      return await holdfast.doctor(options)
    } catch (error) {
      if (error instanceof UnavailableError) return reportUnreachable(error)
      throw error
    } finally {
      await holdfast?.close()
    }
  }

  /** The re-entrant lock of this name. Cheap; make it anew as often as you like. @throws TypeError or RangeError for a bad name or option */
  lock(name: string, options: LockOptions = {}): Lock {
    const reentry = resolveReentry(options, 'lock options')
    return new PlainLeaseLock(this.#runtime, this.#target('lock', name), reentry)
  }

  /** The lock of this name that serves its waiters in the order of their coming. @throws TypeError or RangeError for a bad name or option */
  fairLock(name: string, options: FairLockOptions = {}): FairLock {
    const reentry = resolveReentry(options, 'fair lock options')
    return new PlainLeaseLock(this.#runtime, this.#target('fair', name), reentry)
  }

  /** The lock of this name whose leases carry a fencing token. @throws TypeError or RangeError for a bad name or option */
  fencedLock(name: string, options: NestingOptions = {}): FencedLock {
    const nesting = resolveNestingOptions(options, 'fenced lock options')
    return new FencedLockImpl(this.#runtime, this.#target('fenced', name), nesting)
  }

  /** The office of this name: one leader among all who campaign for it. @throws TypeError or RangeError for a bad name */
  leader(name: string): Leader {
    return new LeaderElection(this.#runtime, this.#target('leader', name))
  }

  /** The lock of this name that is waited for by trying again. @throws TypeError or RangeError for a bad name or option */
  spinLock(name: string, options: SpinLockOptions = {}): SpinLock {
    rejectUnknownKeys(options, SPIN_KEYS, 'spin lock options')
    const backoff = options.backoff === undefined ? DEFAULT_BACKOFF : checkPolicy(options.backoff)
    const target = this.#target('spin', name)
    return new SingleLock<Lease>(this.#runtime, {
      target,
      reentrant: true,
      nesting: nestingOption(options.nesting),
      backoff,
      toPublicLease: (lease) => lease,
    })
  }

  /** The read/write lock of this name. @throws TypeError or RangeError for a bad name or option */
  readWriteLock(name: string, options: NestingOptions = {}): ReadWriteLock {
    const reentry = { reentrant: true, nesting: resolveNestingOptions(options, 'read/write lock options') }
    const read = new PlainLeaseLock(this.#runtime, this.#target('read', name), reentry)
    const write = new PlainLeaseLock(this.#runtime, this.#target('write', name), reentry)
    return { name, read, write }
  }

  /** The plain lock of this name. @throws TypeError or RangeError for a bad name or option */
  mutex(name: string, options: NestingOptions = {}): Mutex {
    const reentry = { reentrant: false, nesting: resolveNestingOptions(options, 'mutex options') }
    return new PlainLeaseLock(this.#runtime, this.#target('mutex', name), reentry)
  }

  /**
   * Several locks as one, all or none: of any kinds, of this and of other Holdfasts. One that is given twice is taken
   * once. @throws TypeError for what is no lock; RangeError for none, and for two kinds of lock under one name
   */
  multiLock(locks: readonly ExclusiveLock[]): MultiLock {
    return new MultiLockImpl(this.#runtime, locks)
  }

  /**
   * One lock over several independent servers, held by whoever has a majority of them: three or five. The members are
   * those that are given, whichever Holdfast is asked.
   * @throws TypeError for what is no Holdfast, and for a bad name or option; RangeError for none, and for one given twice
   */
  redLock(name: string, members: readonly Holdfast[], options: RedLockOptions = {}): RedLock {
    const checked = Holdfast.#checkMembers(members)
    if (checked.length === 0) throw new RangeError('members must not be empty')
    if (new Set(checked).size < checked.length)
      throw new RangeError('members must be different Holdfasts, each on a server of its own')
    const quorumMembers = checked.map((member, i) => {
      member.#backing.engine.checkObject?.('redLock')
      const target = member.#target('lock', name)
      const displayName = checked.length === 1 ? name : `${name} (member ${String(i)})`
      return { runtime: member.#runtime, target: { ...target, displayName } }
    })
    return new RedLockImpl(this.#runtime, createQuorumLock(name, quorumMembers, options))
  }

  /** The semaphore of this name: a bare number of permits. @throws TypeError or RangeError for a bad name or option */
  semaphore(name: string, options: SemaphoreOptions = {}): Semaphore {
    this.#backing.engine.checkObject?.('semaphore')
    return new SemaphoreImpl(this.#runtime, { name: this.#storedName(name), displayName: name }, options)
  }

  /** The count-down latch of this name. @throws TypeError or RangeError for a bad name */
  countDownLatch(name: string): CountDownLatch {
    this.#backing.engine.checkObject?.('countDownLatch')
    return new CountDownLatchImpl(this.#runtime, { name: this.#storedName(name, 'latch'), displayName: name })
  }

  /** The semaphore of this name whose permits have ids and leases. @throws TypeError or RangeError for a bad name or option */
  permitSemaphore(name: string, options: PermitSemaphoreOptions = {}): PermitSemaphore {
    rejectUnknownKeys(options, PERMIT_SEMAPHORE_KEYS, 'permit semaphore options')
    const total = options.permits === undefined ? undefined : checkInteger(options.permits, 'permits')
    return new PermitSemaphoreImpl(this.#runtime, { ...this.#target('permits', name), total })
  }

  /**
   * Watches data: a key, several, or all that fit a pattern, whoever writes them. Starts at once. Keys are what your
   * client calls them: a prefix of the client applies, `keyPrefix` and `nameMapper` do not.
   * @throws TypeError or RangeError for bad keys, pattern or options, and for a pattern on a cluster; ClosedError
   */
  watch(keys: WatchKeys, options?: WatchOptions): Watch {
    const resolved = resolveWatchOptions(options)
    const what = resolveWatchKeys(keys)
    this.#backing.engine.checkWatch(what)
    const { under } = resolved
    const lockName = under === undefined ? undefined : this.#target('lock', under.name).name
    if (this.#runtime.closing) throw new ClosedError()
    return new DataWatch(this.#runtime, { keys: what, options: resolved, lockName })
  }

  /**
   * Asks the servers (in a cluster every primary) how they are set up, and what the user may do there, and says what
   * that means for locks and what to do about it. Each question is bounded by `commandTimeout`; a server that does not
   * answer or refuses to is a finding, never an error. Nothing stays on the servers.
   * @throws TypeError or RangeError for bad options; ClosedError
   */
  async doctor(options: DoctorOptions = {}): Promise<DoctorReport> {
    const resolved = resolveDoctorOptions(options)
    const members = options.members === undefined ? [] : Holdfast.#checkMembers(options.members)
    const memberTargets = members.map((member) => member.#doctorTarget())
    if (this.#runtime.closing || members.some((member) => member.#runtime.closing)) throw new ClosedError()
    return examineAll(this.#doctorTarget(), memberTargets, resolved)
  }

  /**
   * Looks through the locks and permits that anybody holds, on all servers, in no order. A look at thousands of names takes its time and does
   * not hold the servers up. What is taken or released meanwhile may be missing; on Redis other data costs some time, too: give a pattern.
   * @throws TypeError or RangeError for a bad pattern; while it is read UnavailableError, ClosedError
   */
  locks(options: LocksOptions = {}): AsyncIterableIterator<LockInUse> {
    const prefix = this.#backing.engine.keyPrefix + this.#settings.keyPrefix
    const pattern = resolvePattern(options, prefix)
    if (this.#runtime.closed) throw new ClosedError()
    return allLocks(this.#runtime, { pattern, prefix })
  }

  /**
   * Returns the lock table's qualified name, and whether the table exists. Creates nothing. On stores other than
   * PostgreSQL, MySQL and MariaDB it resolves to `undefined` without I/O.
   * @throws UnavailableError, ClosedError
   */
  lockTable(): Promise<LockTable | undefined> {
    return lockTable(this.#runtime)
  }

  /** What this `Holdfast` holds and waits for right now, and where in the program that was asked for. Without I/O. */
  held(): readonly OwnLock[] {
    return ownLocks(this.#runtime)
  }

  /** What there is to do right now; everything is 0 when idle. */
  stats(): HoldfastStats {
    const stats = this.#runtime.stats()
    return { ...stats, queues: stats.contests }
  }

  /**
   * Aborts as soon as `close()` is called, with a `ClosedError` as reason: for work that would go on for long, such as that of a
   * leader, and can end early. Its lease is held and renewed until it ends or `drain` is over; a loss is told by `lease.signal`.
   */
  get closing(): AbortSignal {
    return this.#runtime.closingSignal
  }

  /**
   * Ends gracefully. From now on what acquires or waits gets a `ClosedError`: `acquire`, `using` and their kin,
   * `latch.wait`, `watch`, and all that wait already; running work is told by {@link Holdfast.closing}. Held leases stay
   * renewed until their work ends or `drain` is over, then their signals abort with reason `closed`. A lease whose callback has
   * not settled is never released under running work, but when that ends: callbacks that have looked at their lease are
   * waited for up to a second more, and later ones release as long as your client is open; else the lease expires. Leases
   * without a callback are released. Nested uses inside running work still enter, and
   * until the end of it all goes on that needs no waiting: `release` and `extend`, `countDown` and `trySetCount`, `add`,
   * `drain` and `trySet`, and what only looks. After it they get a `ClosedError`, too. Only connections that
   * Holdfast opened are closed. Idempotent; a later call can shorten the drain. Never rejects for a good `drain`.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const given = isSignalName(options) ? {} : options
    rejectUnknownKeys(given, CLOSE_KEYS, 'close options')
    const drainMs = checkDuration(given.drain, 'drain', { min: 0, max: Number.MAX_SAFE_INTEGER })
    const closed = this.#runtime.close(drainMs)
    await (this.#closed ??= closed.then(() => this.#backing.close()))
  }

  /** `close()` without a drain of its own. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  static #checkMembers(members: readonly Holdfast[]): readonly Holdfast[] {
    if (!Array.isArray(members))
      throw new TypeError(`members must be an array of Holdfasts, but is ${describeValue(members)}`)
    return (members as readonly unknown[]).map((member) => {
      if (typeof member === 'object' && member !== null && #runtime in member) return member
      throw new TypeError(`members must hold Holdfasts, but one of them is ${describeValue(member)}`)
    })
  }

  #doctorTarget(): Patient {
    const nameOf = (name: string): string => this.#storedName(name)
    const { engine, userSupplied: lent } = this.#backing
    return { engine, lent, settings: this.#settings, nameOf }
  }

  #target(type: Target['type'], displayName: string): Target {
    this.#backing.engine.checkObject?.(LOCK_TYPES[type].eventType)
    return { type, name: this.#storedName(displayName), displayName }
  }

  /** The base name in the engine. */
  #storedName(displayName: string, family?: Topic['family']): string {
    const { engine } = this.#backing
    const mapped = checkMappedName(this.#settings.nameMapper(checkName(displayName)), displayName)
    const name = engine.keyPrefix + this.#settings.keyPrefix + mapped
    engine.checkName(name, family)
    return name
  }
}

/** What a listener for signals of the system is given first. */
function isSignalName(value: unknown): boolean {
  return typeof value === 'string' && value.startsWith('SIG')
}

function resolveReentry(options: LockOptions, label: string): Reentry {
  rejectUnknownKeys(options, LOCK_KEYS, label)
  const { reentrant = true } = options
  if (typeof reentrant === 'boolean') return { reentrant, nesting: nestingOption(options.nesting) }
  throw new TypeError(`reentrant must be a boolean, but is ${describeValue(reentrant)}`)
}

function resolveNestingOptions(options: NestingOptions, label: string): Nesting | undefined {
  rejectUnknownKeys(options, NESTING_KEYS, label)
  return nestingOption(options.nesting)
}
