/**
 * Observes the Redis replies on a worker's connections, and records WAIT results, the grants that they cover,
 * and replica counts.
 */
import type { Reply } from '../test/support/proxy.js'
import type { WorldEvent } from './history.js'

/** Identifies a proxy by the worker's number (`seat`) and the proxy's index (`way`). */
export interface Way {
  readonly seat: number
  readonly way: number
}

/** Matches an owner or permit ID among the arguments of a script. */
const OWNER = /^(?:[0-9a-f-]{36}:\d+|[0-9a-f]{32})$/
/** Limits the owners remembered for a connection that never sends WAIT. */
const KEPT = 256

export class Witness {
  readonly #way: Way
  readonly #tell: (event: WorldEvent) => void
  /** For each connection, the granted owners that no WAIT has covered yet. */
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

  /**
   * Records a primary's replica count. Replicas in a full sync do not count, and replies from non-primaries are
   * ignored.
   */
  #counted(info: string): void {
    if (!info.includes('role:master')) return
    const inStep = info.match(/^slave\d+:.*\bstate=online\b/gm)?.length ?? 0
    this.#tell({ is: 'replicas', ...this.#way, inStep })
  }
}

/** Whether a script granted the lock. A busy reply is not followed by WAIT, and its owner may be granted later. */
function isGrant(value: Reply['value']): boolean {
  return value === 1 || (Array.isArray(value) && value[0] === 1)
}
