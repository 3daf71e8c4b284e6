import type {
  ProbeResult,
  DatabaseFacts,
  InfoFields,
  ReplicaCounts,
  ServerIdentity,
  TableStorage,
} from '../../../engine/facts.js'
import type { SqlValue } from '../connections/driver.js'
import { SqlConflict, reasonOf } from '../connections/errors.js'
import type { Connections } from '../connections/connections.js'

/** What a question gives: columns in their order, as text, which is empty for NULL. */
export type Rows = readonly (readonly string[])[]

/** Sends one statement that changes nothing. Rejects with what the database says. */
export type Ask = (text: string, values?: readonly SqlValue[]) => Promise<Rows>

/** Asks over the engine's own connections, which bound the time of each statement. */
export function asking(connections: Connections): Ask {
  return async (text, values = []) => {
    const { rows } = await connections.run({ text, values })
    return rows.map((row) => row.map(textOf))
  }
}

function textOf(cell: unknown): string {
  const text = String(cell)
  return cell === null ? '' : text
}

/** The answer, or why there is none. Never rejects. */
export async function asked<T>(work: Promise<T>): Promise<ProbeResult<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: whyOf(error) }
  }
}

/** The database's own words, where it has said any. */
export function whyOf(error: unknown): string {
  return reasonOf(error instanceof SqlConflict ? error.cause : error).message
}

/** The first row. */
export function first([row = []]: Rows): readonly string[] {
  return row
}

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
