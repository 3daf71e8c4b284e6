/**
 * PostgreSQL with a synchronous standby. For a failover, the coordinator promotes the standby and redirects
 * the workers to it.
 */
import { ensureDatabase } from '../../tools/servers/databases.mjs'
import { postgresReplication } from '../../test/support/databases/postgres-replication.ts'
import { ReplicatedDatabase } from '../../test/support/databases/replicated.ts'
import type { DatabaseServer } from '../../test/support/databases/server.ts'
import type { SqlAdmin } from './admin/sql.ts'
import type { Endpoint } from '../worker/protocol.ts'
import type { Topology, Routing } from './topology.ts'
import { openSqlAdmin, proxiedEndpoint } from './database.ts'

export class StandbyTopology implements Topology {
  readonly name = 'postgres-standby'
  readonly replication = undefined
  readonly database: ReplicatedDatabase
  /** The primary's admin client. Undefined during a promotion, when neither server's data is authoritative. */
  #admin: SqlAdmin | undefined

  private constructor(database: ReplicatedDatabase) {
    this.database = database
    this.#admin = openSqlAdmin('postgres', database.primary)
  }

  static async open(): Promise<StandbyTopology> {
    await ensureDatabase('postgres')
    return new StandbyTopology(await ReplicatedDatabase.start(postgresReplication()))
  }

  /** The current primary. */
  get server(): DatabaseServer {
    return this.database.primary
  }

  get targets(): readonly number[] {
    return [this.server.port]
  }

  /**
   * Promotes the standby, and resolves when the new primary has a standby of its own. Does not stop the old
   * primary.
   */
  async promote(): Promise<void> {
    this.#admin?.close()
    this.#admin = undefined
    await this.database.promote()
    this.#admin = openSqlAdmin('postgres', this.server)
  }

  otherMemberPorts(): readonly number[] {
    return []
  }

  endpoint([port = 0]: readonly number[]): Endpoint {
    return proxiedEndpoint(this.server, port)
  }

  routing(): Promise<Routing> {
    const admin = this.#admin
    return Promise.resolve({
      adminFor: () => admin,
      isStillValid: () => Promise.resolve(this.#admin === admin),
    })
  }

  primaries(): Promise<readonly SqlAdmin[]> {
    return Promise.resolve(this.allAdmins())
  }

  allAdmins(): readonly SqlAdmin[] {
    return this.#admin === undefined ? [] : [this.#admin]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#admin?.close()
    await this.database[Symbol.asyncDispose]()
  }
}
