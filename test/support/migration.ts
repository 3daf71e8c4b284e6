/** Migrates a cluster slot between primaries, one step at a time. */
import type { RedisServer } from './server.ts'

interface Move {
  readonly slot: number
  readonly from: RedisServer
  readonly to: RedisServer
  /** The port on which other nodes reach `to`. */
  readonly port: number
}

/** A slot migration in progress. Start one with `TestCluster.migrate`. */
export class Migration {
  readonly from: RedisServer
  readonly to: RedisServer
  readonly #primaries: readonly RedisServer[]
  readonly #slot: number
  readonly #port: number

  constructor(primaries: readonly RedisServer[], { slot, from, to, port }: Move) {
    this.#primaries = primaries
    this.#slot = slot
    this.from = from
    this.to = to
    this.#port = port
  }

  /** Marks the slot as migrating, so that new keys are created on the target. */
  async begin(): Promise<void> {
    const [mine, theirs] = [await idOf(this.from), await idOf(this.to)]
    await this.to.send('CLUSTER', 'SETSLOT', this.#slot, 'IMPORTING', mine)
    await this.from.send('CLUSTER', 'SETSLOT', this.#slot, 'MIGRATING', theirs)
  }

  /**
   * Moves all keys of the slot. With `only`, moves just those keys, which splits the slot across both nodes.
   */
  async moveKeys(only?: readonly string[]): Promise<void> {
    if (only !== undefined) return this.#move(only)
    for (;;) {
      const keys = await this.from.send('CLUSTER', 'GETKEYSINSLOT', this.#slot, 100)
      if ((keys as readonly string[]).length === 0) return
      await this.#move(keys as readonly string[])
    }
  }

  /** Moves the remaining keys and assigns the slot to the target. */
  async end(): Promise<void> {
    await this.moveKeys()
    const id = await idOf(this.to)
    for (const node of [this.to, this.from, ...this.#primaries])
      await node.send('CLUSTER', 'SETSLOT', this.#slot, 'NODE', id)
  }

  async #move(keys: readonly string[]): Promise<void> {
    const { password } = this.from.access
    const secret = password === undefined ? [] : ['AUTH', password]
    await this.from.send('MIGRATE', '127.0.0.1', this.#port, '', 0, 5_000, ...secret, 'KEYS', ...keys)
  }
}

async function idOf(node: RedisServer): Promise<string> {
  return String(await node.send('CLUSTER', 'MYID'))
}
