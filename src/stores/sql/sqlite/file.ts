import { realpathSync, statSync } from 'node:fs'
import { systemClock } from '../../../util/clock.js'
import type { SqlValue, WriteScript, WriteStep } from '../connections/driver.js'
import { SqlConflict } from '../connections/errors.js'
import { CREATE_MESSAGES } from './dialect.js'
import { fileError, isBusy, mayBeDiskFull } from './errors.js'
import type { NativeDatabase, NativeStatement, SqliteLibrary } from './library.js'
import { checkPath, identityOf } from './paths.js'
import { signalWaiters } from './wake-file.js'

/** Marks a database as a lock file: "Hold" in ASCII. */
const APPLICATION_ID = 0x486f6c64
/** The size of the write-ahead log above which it is checkpointed, and to which it is then truncated. */
export const MAX_LOG_BYTES: number = 4 * 1_024 * 1_024
const WRITES_PER_LOG_CHECK = 100
/** The paths are checked at most this often, because a check costs as much as a write. */
const MOVE_CHECK_INTERVAL_MS = 1
/** How long writes avoid autocommit after it has found the file busy, because recovering from that is slow. */
const AUTOCOMMIT_PAUSE_MS = 100
/** Each commit writes whole pages, and most rows are short, so the pages are small. */
const SETTINGS = `PRAGMA page_size = 1024; PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = ${String(MAX_LOG_BYTES)};
  PRAGMA fullfsync = ON`
const MOVED_MESSAGE =
  'The lock file, or its -wal or -shm file, was deleted or replaced while in use, so its locks are lost. Stop the processes that use it, delete all three files, and connect again'

/**
 * An open lock file. All methods are synchronous, so no other code runs while SQLite's write lock is held.
 * They throw the library's error if the file is busy, and may then be called again.
 */
export class LockFile {
  /** The path without symbolic links. SQLite keeps its other files beside it. */
  readonly realPath: string
  readonly #library: SqliteLibrary
  readonly #database: NativeDatabase
  readonly #onMoved: () => void
  readonly #statements = new Map<string, NativeStatement>()
  readonly #identities = new Map<string, bigint | undefined>()
  #isDurable = false
  #writesUntilLogCheck = 1
  #checkedAtMs = -Infinity
  #autocommitFromMs = -Infinity
  #interruptedRead: (() => unknown) | undefined

  /** Opens or creates the file. Call {@link initialize} before any other method. */
  constructor(library: SqliteLibrary, path: string, onMoved: () => void) {
    checkPath(path)
    const identity = identityOf(path)
    this.#library = library
    this.#onMoved = onMoved
    this.#database = library.open(path)
    this.#identities.set(path, identity ?? identityOf(path))
    this.realPath = realpathSync(path)
  }

  /** Prepares a new file for locks, or checks that an existing one is a lock file. */
  initialize(): void {
    const [[applicationId, tableCount] = []] = this.read(
      'SELECT application_id, (SELECT count(*) FROM sqlite_schema) AS tables FROM pragma_application_id',
    )
    const isNew = applicationId === 0 && tableCount === 0
    if (!isNew && applicationId !== APPLICATION_ID)
      throw fileError('The file is the database of another application. Give Holdfast a file of its own')
    this.#database.exec(`${SETTINGS}; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL`)
    if (this.read('SELECT journal_mode FROM pragma_journal_mode')[0]?.[0] !== 'wal')
      throw fileError("The file system does not support SQLite's write-ahead log. Use a local disk")
    if (isNew)
      this.#transaction(() =>
        this.#database.exec(`PRAGMA application_id = ${String(APPLICATION_ID)}; ${CREATE_MESSAGES}`),
      )
    for (const path of [`${this.realPath}-wal`, `${this.realPath}-shm`])
      this.#identities.set(path, identityOf(path))
  }

  /** Runs a query. Its columns must have distinct names that are not numbers. */
  read(text: string, values: readonly SqlValue[] = []): readonly (readonly unknown[])[] {
    this.#finishInterruptedRead()
    const statement = this.#prepare(text)
    try {
      const rows = statement.all(...values).map((row) => Object.values(row))
      this.checkNotMoved()
      return rows
    } catch (error) {
      if (isBusy(error)) this.#interruptedRead = () => statement.all(...values)
      throw error
    }
  }

  /**
   * Runs a script in one transaction, and returns the ids of the rows that it wrote.
   * @throws SqlConflict if `allOrNothing` is set and a row was not written
   */
  write({ steps, durable }: WriteScript, allOrNothing = false): readonly string[] {
    this.#finishInterruptedRead()
    if (durable !== this.#isDurable)
      this.#database.exec(`PRAGMA synchronous = ${durable ? 'FULL' : 'NORMAL'}`)
    this.#isDurable = durable
    try {
      const applied = this.#commit(steps, allOrNothing)
      if (applied.some(({ notifies }) => notifies)) signalWaiters(this.realPath)
      if (--this.#writesUntilLogCheck <= 0) this.#limitLog()
      return applied.map(({ id }) => id).filter((id) => id !== undefined)
    } catch (error) {
      // If the log itself has filled the disk, no write can succeed until a checkpoint lets SQLite reuse it.
      if (mayBeDiskFull(error)) this.#limitLog()
      throw error
    }
  }

  /**
   * Throws if the paths no longer lead to the open files. SQLite would go on using the old files, while other
   * processes grant the same locks in the new ones.
   */
  checkNotMoved(): void {
    const nowMs = systemClock.now()
    if (nowMs - this.#checkedAtMs < MOVE_CHECK_INTERVAL_MS) return
    for (const [path, identity] of this.#identities) {
      if (identityOf(path) === identity) continue
      this.#onMoved()
      throw movedError()
    }
    this.#checkedAtMs = nowMs
  }

  /** The size of the write-ahead log. */
  get logBytes(): number {
    return statSync(`${this.realPath}-wal`).size
  }

  close(): void {
    this.#statements.clear()
    this.#database.close()
  }

  /** Returns the steps that have changed a row. A lone step needs no BEGIN and COMMIT, which are slow in libsql. */
  #commit(steps: readonly WriteStep[], allOrNothing: boolean): readonly WriteStep[] {
    const [step] = steps
    if (step === undefined || steps.length > 1 || allOrNothing || systemClock.now() < this.#autocommitFromMs)
      return this.#transaction(() => this.#runSteps(steps, allOrNothing))
    this.checkNotMoved()
    const statement = this.#prepare(step.text)
    try {
      if (this.#library.run(statement, step.values)) return steps
    } catch (error) {
      if (isBusy(error)) this.#endInterruptedWrite(statement, step.values)
      throw error
    }
    return step.otherwise === undefined ? [] : this.#commit(step.otherwise(), false)
  }

  #runSteps(steps: readonly WriteStep[], allOrNothing: boolean): readonly WriteStep[] {
    const applied: WriteStep[] = []
    for (const step of steps) {
      if (this.#library.run(this.#prepare(step.text), step.values)) applied.push(step)
      else if (step.otherwise !== undefined) applied.push(...this.#runSteps(step.otherwise(), allOrNothing))
      else if (allOrNothing && step.id !== undefined) throw new SqlConflict('write-conflict', undefined)
    }
    return applied
  }

  #prepare(text: string): NativeStatement {
    const statement = this.#statements.get(text) ?? this.#database.prepare(text)
    this.#statements.set(text, statement)
    return statement
  }

  /**
   * Finishes a read that failed with SQLITE_BUSY. libsql leaves such a statement active. While it is active, the
   * connection keeps the snapshot of its next read open, so later reads would return stale rows.
   */
  #finishInterruptedRead(): void {
    this.#interruptedRead?.()
    this.#interruptedRead = undefined
  }

  /**
   * Ends a write that failed with SQLITE_BUSY. libsql leaves the statement active, which keeps later writes from
   * committing. libsql cannot reset a statement, so this reruns it in read-only mode, where it fails and ends.
   */
  #endInterruptedWrite(statement: NativeStatement, values: readonly SqlValue[]): void {
    this.#autocommitFromMs = systemClock.now() + AUTOCOMMIT_PAUSE_MS
    this.#database.exec('PRAGMA query_only = ON')
    try {
      this.#library.run(statement, values)
    } catch {
      // SQLITE_READONLY has ended the statement before it took any lock.
    }
    this.#database.exec('PRAGMA query_only = OFF')
  }

  #transaction<T>(work: () => T): T {
    this.#database.exec('BEGIN IMMEDIATE')
    try {
      const result = work()
      this.checkNotMoved()
      this.#database.exec('COMMIT')
      return result
    } catch (error) {
      try {
        this.#database.exec('ROLLBACK')
      } catch {
        // SQLite has already rolled back, as it does if the disk is full.
      }
      throw error
    }
  }

  /**
   * Checkpoints a large log while a second connection keeps all writers out. SQLite's automatic checkpoint runs
   * beside other writers. It may never catch up with them, so that the log keeps growing, and before
   * SQLite 3.51.3 it can lose commits: https://sqlite.org/wal.html#walresetbug
   */
  #limitLog(): void {
    this.#writesUntilLogCheck = WRITES_PER_LOG_CHECK
    let blocker: NativeDatabase | undefined
    try {
      if (this.logBytes <= MAX_LOG_BYTES) return
      blocker = this.#library.open(this.realPath)
      blocker.exec('BEGIN IMMEDIATE')
      this.#database.exec('PRAGMA wal_checkpoint(PASSIVE)')
    } catch (error) {
      // This must not change the result of the caller's write. A later write tries again.
      if (isBusy(error)) this.#writesUntilLogCheck = 1
    } finally {
      blocker?.close()
    }
  }
}

/** Creates the error for a lock file that was deleted or replaced while it was open. */
export function movedError(): Error {
  return fileError(MOVED_MESSAGE)
}
