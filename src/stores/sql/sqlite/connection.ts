import type { SqlConnection, SqlValue, StatementResult, WriteScript } from '../connections/driver.ts'
import { retryWhileBusy, type BusyWaits } from './busy.ts'
import { fileError } from './errors.ts'
import type { LockFile } from './file.ts'
import type { Pacer } from './pacer.ts'

/** The part of a lock file that a connection uses. */
export type ConnectedFile = Pick<LockFile, 'realPath' | 'read' | 'write'>

/** What the connections of one driver share. */
interface SharedState {
  readonly pacer: Pacer
  readonly busyWaits?: BusyWaits
}

const MAX_BUSY_MS = 1_000
const NO_RESULT: StatementResult = { rows: [], count: 0 }

/**
 * One user of an open lock file. The writes of a transaction are collected until COMMIT and then run at once,
 * so that the file is never locked while other code runs. Each write compares versions, so COMMIT fails with a
 * write conflict if a row has changed since it was read.
 */
export class SqliteConnection implements SqlConnection {
  readonly realPath: string
  readonly #file: ConnectedFile
  readonly #pacer: Pacer
  readonly #busyMs: number
  readonly #busyWaits: BusyWaits | undefined
  readonly #closeListeners: (() => void)[] = []
  #transaction: WriteScript[] | undefined
  #isClosed = false

  constructor(file: ConnectedFile, { pacer, busyWaits }: SharedState, timeoutMs: number) {
    this.realPath = file.realPath
    this.#file = file
    this.#pacer = pacer
    this.#busyWaits = busyWaits
    // Give up before the caller does, so that the error names the cause and the outcome is certain.
    this.#busyMs = Math.min(MAX_BUSY_MS, timeoutMs / 2)
  }

  run(text: string, values: readonly SqlValue[], script?: WriteScript): Promise<StatementResult> {
    const statement = (): Promise<StatementResult> =>
      retryWhileBusy(
        () => {
          if (this.#isClosed) throw fileError('The lock file is closed', 'unavailable')
          return script === undefined ? this.#runText(text, values) : this.#runScript(script)
        },
        this.#busyMs,
        this.#busyWaits,
      )
    // A transaction stays in one turn, so that this process's other writes do not conflict with it.
    return this.#transaction === undefined ? this.#pacer.run(statement) : statement()
  }

  onClosed(listener: () => void): void {
    if (this.#isClosed) listener()
    else this.#closeListeners.push(listener)
  }

  end(): Promise<void> {
    this.destroy()
    return Promise.resolve()
  }

  destroy(): void {
    this.#isClosed = true
    for (const listener of this.#closeListeners.splice(0)) listener()
  }

  #runScript(script: WriteScript): StatementResult {
    this.#transaction?.push(script)
    const ids = this.#transaction ? script.steps.flatMap(({ id }) => id ?? []) : this.#file.write(script)
    return { rows: ids.map((id) => [id]), count: ids.length }
  }

  #runText(text: string, values: readonly SqlValue[]): StatementResult {
    if (text.startsWith('SELECT')) return { rows: this.#file.read(text, values), count: 0 }
    if (text === 'COMMIT') this.#commit(this.#transaction ?? [])
    else if (text !== 'BEGIN' && text !== 'ROLLBACK')
      this.#file.write({ steps: [{ text, values }], durable: false })
    this.#transaction = text === 'BEGIN' ? [] : undefined
    return NO_RESULT
  }

  #commit(scripts: readonly WriteScript[]): void {
    const steps = scripts.flatMap((script) => script.steps)
    this.#file.write({ steps, durable: scripts.some(({ durable }) => durable), allOrNothing: true })
  }
}
