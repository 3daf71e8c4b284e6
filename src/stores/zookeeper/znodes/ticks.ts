import type { StoredTick, TickStore } from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { ignoreCodes } from './errors.js'
import { encodeName } from './layout.js'

/** Stores the last tick of each job in a persistent znode. */
export class TickZnodes implements TickStore {
  readonly #session: Session

  constructor(session: Session) {
    this.#session = session
  }

  async read(name: string): Promise<StoredTick | undefined> {
    const node = await ignoreCodes('NoNode', this.#session.getData(pathOf(name)))
    return node && { text: node.data.toString(), version: node.stat.version }
  }

  async write(name: string, text: string, previous: StoredTick | undefined): Promise<boolean> {
    const data = Buffer.from(text)
    const write: Promise<object> =
      previous === undefined
        ? this.#session.create(pathOf(name), data, 'persistent')
        : this.#session.setData(pathOf(name), data, previous.version)
    return (await ignoreCodes(['NodeExists', 'BadVersion', 'NoNode'], write)) !== undefined
  }
}

/** `encodeName` escapes `~`, so no lock has this path, and listings skip it. */
function pathOf(name: string): string {
  return `/~${encodeName(name)}`
}
