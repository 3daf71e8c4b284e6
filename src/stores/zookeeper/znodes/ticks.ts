import type { StoredTick, TickStore } from '../sequential/adapter.js'
import type { Session } from '../clients/session.js'
import { ignoreCodes } from './errors.js'
import { decodeName, encodeName } from './layout.js'

/** Stores each record of a job in a persistent znode. */
export class TickZnodes implements TickStore {
  readonly #session: Session

  constructor(session: Session) {
    this.#session = session
  }

  async list(): Promise<readonly string[]> {
    const children = await this.#afterSync(() => this.#session.children('/'))
    return (
      children?.names.flatMap((znode) => (znode.startsWith('~') ? (decodeName(znode.slice(1)) ?? []) : [])) ??
      []
    )
  }

  async read(name: string): Promise<StoredTick | undefined> {
    const node = await this.#afterSync(() => this.#session.getData(pathOf(name)))
    return node && { text: node.data.toString(), version: node.stat.version }
  }

  async write(name: string, text: string, previous: StoredTick | undefined): Promise<boolean> {
    const data = Buffer.from(text)
    const write: Promise<object> =
      previous === undefined
        ? this.#session.create(pathOf(name), data, 'persistent')
        : text === ''
          ? this.#session.delete(pathOf(name), previous.version)
          : this.#session.setData(pathOf(name), data, previous.version)
    return (await ignoreCodes(['NodeExists', 'BadVersion', 'NoNode'], write)) !== undefined
  }

  /** Sends a read behind a sync, because the server may lag behind the leader. */
  async #afterSync<T>(read: () => Promise<T>): Promise<T | undefined> {
    const [, result] = await Promise.all([
      ignoreCodes('NoNode', this.#session.sync('/')),
      ignoreCodes('NoNode', read()),
    ])
    return result
  }
}

/** `encodeName` escapes `~`, so no lock has this path, and listings skip it. */
function pathOf(name: string): string {
  return `/~${encodeName(name)}`
}
