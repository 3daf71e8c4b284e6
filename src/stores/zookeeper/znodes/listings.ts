import type { Line } from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { lineAt } from './layout.js'

interface Listing {
  readonly line: Promise<Line>
  /** For all who ask while this one is under way: it may have left before what they have written. */
  next: Promise<Line> | undefined
}

/** Lists of lines, which are as long as the lines are: many callers of this process at a time share one. */
export class Listings {
  readonly #session: Session
  readonly #underWay = new Map<string, Listing>()

  constructor(session: Session) {
    this.#session = session
  }

  /** All that is there when this is called, or later. */
  list(path: string): Promise<Line> {
    const listing = this.#underWay.get(path)
    if (listing === undefined) return this.#begin(path)
    const begin = (): Promise<Line> => this.#begin(path)
    return (listing.next ??= listing.line.then(begin, begin))
  }

  #begin(path: string): Promise<Line> {
    const line = this.#session.children(path).then((children) => lineAt(path, children))
    const listing: Listing = { line, next: undefined }
    this.#underWay.set(path, listing)
    const end = (): void => {
      if (listing.next === undefined) this.#underWay.delete(path)
    }
    line.then(end, end)
    return line
  }
}
