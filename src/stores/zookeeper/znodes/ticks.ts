import type { ClientSession } from '../clients/client-session.ts'
import { ignoreCodes } from './errors.ts'
import { decodeName, encodeName } from './layout.ts'

/** The data of a job's tick record or run record, with the version needed to update it. */
export interface StoredTick {
  readonly text: string
  readonly version: number
}

/** Stores each record of a job in a persistent znode. */
export class TickZnodes {
  readonly #session: ClientSession

  constructor(session: ClientSession) {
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

  /** An empty text deletes the record. Resolves to false if the record has changed since `previous` was read. */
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
