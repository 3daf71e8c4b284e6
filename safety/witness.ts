/**
 * What servers say to a worker of their replicas, as it stands on the worker's links: what WAIT was answered, whose
 * grants that was about, and how many replicas are in step.
 */
import type { Reply } from '../test/support/proxy.js'
import type { WorldEvent } from './history.js'

/** Which worker, and on which of its ways to the servers. */
export interface Way {
  readonly seat: number
  readonly way: number
}

/** An owner, or an id of a permit, among the arguments of a script. */
const OWNER = /^(?:[0-9a-f-]{36}:\d+|[0-9a-f]{32})$/
/** A link on which no WAIT ever comes must not gather owners for ever. */
const KEPT = 256

export class Witness {
  readonly #way: Way
  readonly #tell: (event: WorldEvent) => void
  /** By link: the owners that scripts have granted something to, and that no WAIT has followed yet. */
  readonly #owners = new Map<number, readonly string[]>()

  constructor(way: Way, tell: (event: WorldEvent) => void) {
    this.#way = way
    this.#tell = tell
  }

  hear({ connection, request, value }: Reply): void {
    if (request === undefined) return
    const { name, words } = request
    if (name === 'WAIT') this.#waited(connection, Number(words[1]), value)
    else if (name.startsWith('EVAL') && isGrant(value)) this.#granted(connection, words)
    else if (name === 'INFO' && words[1] === 'replication') this.#counted(String(value))
  }

  #granted(connection: number, words: readonly string[]): void {
    const owners = words.filter((word) => OWNER.test(word))
    this.#owners.set(connection, [...(this.#owners.get(connection) ?? []), ...owners].slice(-KEPT))
  }

  #waited(connection: number, asked: number, value: Reply['value']): void {
    const owners = this.#owners.get(connection) ?? []
    this.#owners.delete(connection)
    if (owners.length === 0) return
    const acks = typeof value === 'number' ? value : null
    this.#tell({ is: 'waited', ...this.#way, owners, asked, acks })
  }

  /** Who still takes a copy of the data is none of them, and who follows another server has none that confirm. */
  #counted(info: string): void {
    if (!info.includes('role:master')) return
    const inStep = info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0
    this.#tell({ is: 'replicas', ...this.#way, inStep })
  }
}

/** Who has to wait for others is not waited for, and may come back later under the same name. */
function isGrant(value: Reply['value']): boolean {
  return value === 1 || (Array.isArray(value) && value[0] === 1)
}
