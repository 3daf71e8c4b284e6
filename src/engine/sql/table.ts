import { EngineError } from '../engine.js'
import { SqlConflict, unlessQuicker } from './connections/conflict.js'
import type { Connections, Errand, RunInside } from './connections/connections.js'
import type { Dialect, Look, Query, RowId } from './dialects/dialect.js'
import { SharedLooks, type SeenRow } from './shared-looks.js'

/** How a statement is sent. */
export type Manner = Omit<Errand, 'text' | 'values'>

/** The table of locks: statements go to it, and it is made when it is missed, unless somebody else does that. */
export class Table {
  /** Makes its statements. */
  readonly dialect: Dialect
  readonly #connections: Connections
  readonly #isOurs: boolean
  readonly #looks = new SharedLooks((ids) => this.look(this.dialect.look(ids)))
  #making: Promise<void> | undefined

  constructor(connections: Connections, dialect: Dialect, isOurs: boolean) {
    this.#connections = connections
    this.dialect = dialect
    this.#isOurs = isOurs
  }

  /** Sends one statement. @throws SqlConflict if somebody was quicker; EngineError */
  async run<R>({ text, values, read }: Query<R>, manner: Manner = {}): Promise<R> {
    const errand = { ...manner, text, values }
    try {
      return read(await this.#connections.run(errand))
    } catch (error) {
      await this.#mend(error)
      return read(await this.#connections.run(errand))
    }
  }

  /** Reads: what is lost of that has changed nothing. */
  async look<R>(query: Query<R>, manner: Manner = {}): Promise<R> {
    for (;;) {
      try {
        return await this.run(query, manner)
      } catch (error) {
        if (error instanceof SqlConflict) continue
        throw error instanceof EngineError ? unapplied(error) : error
      }
    }
  }

  /** Writes a row that belongs to this process, however often others are quicker. */
  async put(row: Parameters<Dialect['put']>[0], lastsMs: number, manner: Manner = {}): Promise<void> {
    for (;;)
      try {
        await this.run(this.dialect.put(row, lastsMs), manner)
        return
      } catch (error) {
        unlessQuicker(error)
      }
  }

  /** Reads one row; all that are asked for in one turn of the event loop by one statement. */
  row(id: RowId): Promise<SeenRow> {
    return this.#looks.at(id)
  }

  /** Sends several statements in one transaction. Answers whether each of them did what it should; otherwise none has. */
  async together(queries: readonly Query<boolean>[], manner: Manner): Promise<boolean> {
    const writing = this.#connections.transaction((run) => writeAll(queries, run), manner)
    return (await writing.then(() => true, unlessQuicker)) === true
  }

  /** Locks rows, reads them, and writes what `decide` makes of that, in one transaction. Undefined: it met another one, and did nothing. */
  alone<D extends { readonly queries: readonly Query<boolean>[] }>(
    ids: readonly RowId[],
    decide: (look: Look) => D,
    manner: Manner,
  ): Promise<D | undefined> {
    const work = async (run: RunInside): Promise<D> => {
      await ask(this.dialect.lock(ids), run)
      // The look is a statement of its own, so that its time is from after the waiting.
      const decision = decide(await ask(this.dialect.look(ids), run))
      await writeAll(decision.queries, run)
      return decision
    }
    return this.#connections.transaction(work, manner).catch(unlessQuicker)
  }

  /** Makes the table, once for all who miss it. @throws what it cannot mend */
  async #mend(error: unknown): Promise<void> {
    if (!(error instanceof SqlConflict) || error.reason !== 'no-table') throw error
    this.#making ??= this.#make(error).finally(() => {
      this.#making = undefined
    })
    await this.#making
  }

  async #make(missed: SqlConflict): Promise<void> {
    if (!this.#isOurs) throw this.#missing(missed)
    try {
      await this.#connections.run({ text: this.dialect.create, values: [] })
    } catch (error) {
      // Twelve processes that make it at once are answered so, too: then it is there.
      if (error instanceof SqlConflict) return
      throw error instanceof EngineError && error.kind === 'refused'
        ? this.#missing(error, `, which was refused: ${error.message}`)
        : error
    }
  }

  #missing(cause: unknown, why = ''): EngineError {
    const message = `the table of locks is not there. It is made by\n${this.dialect.create}\n${why}`.trimEnd()
    return new EngineError(message, { kind: 'refused', outcome: 'not-applied', cause })
  }
}

async function ask<R>({ text, values, read }: Query<R>, run: RunInside): Promise<R> {
  return read(await run(text, values))
}

async function writeAll(queries: readonly Query<boolean>[], run: RunInside): Promise<void> {
  for (const query of queries) if (!(await ask(query, run))) throw new SqlConflict('quicker', undefined)
}

function unapplied(error: EngineError): EngineError {
  const { kind, cause, message } = error
  return new EngineError(message, { kind, outcome: 'not-applied', cause })
}
