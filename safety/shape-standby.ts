/** PostgreSQL with a synchronous standby. The run promotes the standby itself, and redirects the workers. */
import { ensureDatabase } from '../tools/servers/databases.mjs'
import { postgresReplication } from '../test/support/databases/postgres-replication.js'
import { ReplicatedDatabase } from '../test/support/databases/replicated.js'
import type { DatabaseServer } from '../test/support/databases/server.js'
import type { TableControl } from './control-table.js'
import type { Entry } from './messages.js'
import type { Shape, Sight } from './shape.js'
import { controlOf, entryAt } from './shape-database.js'

export class StandbyShape implements Shape {
  readonly name = 'postgres-standby'
  readonly replication = undefined
  readonly database: ReplicatedDatabase
  /** Undefined during a promotion, when neither server shows what holders may rely on. */
  #control: TableControl | undefined

  private constructor(database: ReplicatedDatabase) {
    this.database = database
    this.#control = controlOf('postgres', database.primary)
  }

  static async open(): Promise<StandbyShape> {
    await ensureDatabase('postgres')
    return new StandbyShape(await ReplicatedDatabase.start(postgresReplication()))
  }

  /** The current primary. */
  get server(): DatabaseServer {
    return this.database.primary
  }

  get targets(): readonly number[] {
    return [this.server.port]
  }

  /** Resolves when the promoted standby has a standby of its own. The old primary is left as it is. */
  async promote(): Promise<void> {
    this.#control?.close()
    this.#control = undefined
    await this.database.promote()
    this.#control = controlOf('postgres', this.server)
  }

  others(): readonly number[] {
    return []
  }

  entry([port = 0]: readonly number[]): Entry {
    return entryAt(this.server, port)
  }

  sight(): Promise<Sight> {
    const control = this.#control
    return Promise.resolve({
      controlOf: () => control,
      stands: () => Promise.resolve(this.#control === control),
    })
  }

  primaries(): Promise<readonly TableControl[]> {
    return Promise.resolve(this.everybody())
  }

  everybody(): readonly TableControl[] {
    return this.#control === undefined ? [] : [this.#control]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#control?.close()
    await this.database[Symbol.asyncDispose]()
  }
}
