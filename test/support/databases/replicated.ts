/** A real database primary whose commits wait for one standby, behind a replication link that can be cut. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Proxy, startProxy } from '../proxy.ts'
import type { DatabaseServer } from './server.ts'

/** How a commit's wait for the standby is ended: by cancelling its statement, or by terminating its session. */
export type Interruption = 'cancel' | 'terminate'

/** The database-specific steps of replication. */
export interface Replication {
  /** A promoted standby commits nothing until it has a standby of its own. */
  readonly staysSynchronous: boolean
  startPrimary(): Promise<DatabaseServer>
  /** Starts a standby that reaches the primary through `linkPort`, and resolves when commits wait for it. */
  startStandby(primary: DatabaseServer, linkPort: number): Promise<DatabaseServer>
  /** Applies all that the standby has received, and makes it a primary. */
  promote(standby: DatabaseServer): Promise<void>
  /** Interrupts the commits that wait for the standby now, and resolves to their number. */
  interrupt(primary: DatabaseServer, how: Interruption): Promise<number>
}

interface Standby {
  readonly server: DatabaseServer
  readonly link: Proxy
}

const INTERRUPT_EVERY_MS = 50

export class ReplicatedDatabase implements AsyncDisposable {
  readonly #replication: Replication
  /** Includes former primaries, which may still run. */
  readonly #servers: DatabaseServer[]
  #primary: DatabaseServer
  #standby: Standby | undefined

  private constructor(replication: Replication, primary: DatabaseServer) {
    this.#replication = replication
    this.#primary = primary
    this.#servers = [primary]
  }

  /** Resolves when commits wait for the standby. */
  static async start(replication: Replication): Promise<ReplicatedDatabase> {
    const database = new ReplicatedDatabase(replication, await replication.startPrimary())
    try {
      await database.#addStandby()
      return database
    } catch (error) {
      await database[Symbol.asyncDispose]()
      throw error
    }
  }

  get primary(): DatabaseServer {
    return this.#primary
  }

  get standby(): DatabaseServer {
    return this.#attached.server
  }

  /** The standby receives nothing more, and neither server is notified. */
  cut(): void {
    this.#attached.link.holdReplies()
  }

  /** The standby receives what it has missed. */
  heal(): Promise<void> {
    return this.#attached.link.pass()
  }

  /** Interrupts the waiting commits of the current primary until `work` is done, and resolves to their number. */
  async interruptDuring(how: Interruption, work: Promise<unknown>): Promise<number> {
    const settled = Promise.allSettled([work]).then(() => true)
    const primary = this.#primary
    let count = 0
    while (!(await Promise.race([settled, sleep(INTERRUPT_EVERY_MS, false)])))
      count += await this.#replication.interrupt(primary, how)
    await work
    return count
  }

  /** Makes the standby the primary, without what a cut has withheld. The old primary is left as it is. */
  async promote(): Promise<void> {
    const { server, link } = this.#attached
    link.close()
    this.#standby = undefined
    await this.#replication.promote(server)
    this.#primary = server
    if (this.#replication.staysSynchronous) await this.#addStandby()
  }

  async #addStandby(): Promise<void> {
    const link = await startProxy({ port: this.#primary.port, opaque: true })
    try {
      this.#standby = { link, server: await this.#replication.startStandby(this.#primary, link.port) }
      this.#servers.push(this.#standby.server)
    } catch (error) {
      link.close()
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#standby?.link.close()
    await Promise.all(this.#servers.map((server) => server.stop()))
  }

  get #attached(): Standby {
    if (this.#standby === undefined) throw new Error('the promoted primary has no standby')
    return this.#standby
  }
}
