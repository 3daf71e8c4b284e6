import type {
  DatabaseFacts,
  InfoFields,
  ReplicaCounts,
  ServerIdentity,
  TableStorage,
} from '../../../engine/facts.js'
import type { Ask } from './ask.js'

/** Where the table is looked for. */
export interface TableAddress {
  readonly table: string
  readonly schema: string
  readonly name: string
}

/** What one kind of database is asked, and how. Each may reject with a refusal. */
export interface Questions {
  /** Gives milliseconds since 1970. */
  readonly time: string
  about(ask: Ask): Promise<Pick<DatabaseFacts, 'product' | 'database' | 'user'>>
  settings(ask: Ask): Promise<InfoFields>
  identity(ask: Ask): Promise<ServerIdentity>
  follows(ask: Ask): Promise<string>
  followers(ask: Ask, settings: InfoFields): Promise<ReplicaCounts>
  storage(ask: Ask, address: TableAddress): Promise<TableStorage>
  oldestTransactionMs(ask: Ask): Promise<number>
}
