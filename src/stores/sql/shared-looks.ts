import type { Look, Row, RowId } from './dialects/dialect.js'

/** What a row says at one moment. */
export interface SeenRow extends Pick<Look, 'nowMs'> {
  /** Undefined: it is not there. */
  readonly row: Omit<Row, 'version'> | undefined
}

/** Looks together at what is asked for in one turn of the event loop: whoever lists locks asks for a page of them at once. */
export class SharedLooks {
  readonly #look: (ids: readonly RowId[]) => Promise<Look>
  readonly #ids = new Set<RowId>()
  #next: Promise<Look> | undefined

  constructor(look: (ids: readonly RowId[]) => Promise<Look>) {
    this.#look = look
  }

  async at(id: RowId): Promise<SeenRow> {
    this.#ids.add(id)
    this.#next ??= this.#together()
    const { nowMs, rows } = await this.#next
    return { nowMs, row: rows.get(id) }
  }

  async #together(): Promise<Look> {
    await new Promise((resolve) => {
      process.nextTick(resolve)
    })
    const ids = [...this.#ids]
    this.#ids.clear()
    this.#next = undefined
    return this.#look(ids)
  }
}
