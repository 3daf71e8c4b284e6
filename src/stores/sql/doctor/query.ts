import type {
  ProbeResult,
  DatabaseFacts,
  InfoFields,
  ReplicaCounts,
  ServerIdentity,
  TableStorage,
} from '../../../engine/facts.js'
import type { SqlValue } from '../connections/driver.js'
import { SqlConflict, toReadableError } from '../connections/errors.js'
import type { Connections } from '../connections/connections.js'

/** What a question gives: columns in their order, as text, which is empty for NULL. */
export type TextRows = readonly (readonly string[])[]

/** Sends one statement that changes nothing. Rejects with what the database says. */
export type RunQuery = (text: string, values?: readonly SqlValue[]) => Promise<TextRows>

/** Asks over the engine's own connections, which bound the time of each statement. */
export function queryRunner(connections: Connections): RunQuery {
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
export async function toProbeResult<T>(work: Promise<T>): Promise<ProbeResult<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: errorMessageOf(error) }
  }
}

/** The database's own words, where it has said any. */
export function errorMessageOf(error: unknown): string {
  return toReadableError(error instanceof SqlConflict ? error.cause : error).message
}

/** The first row. */
export function firstRow([row = []]: TextRows): readonly string[] {
  return row
}

/** Where the table is looked for. */
export interface TableIdentifier {
  readonly table: string
  readonly schema: string
  readonly name: string
}

/** What one kind of database is asked, and how. Each may reject with a refusal. */
export interface FactQueries {
  /** Gives milliseconds since 1970. */
  readonly time: string
  serverInfo(query: RunQuery): Promise<Pick<DatabaseFacts, 'product' | 'database' | 'user'>>
  settings(query: RunQuery): Promise<InfoFields>
  identity(query: RunQuery): Promise<ServerIdentity>
  replicaOf(query: RunQuery): Promise<string>
  replicas(query: RunQuery, settings: InfoFields): Promise<ReplicaCounts>
  storage(query: RunQuery, address: TableIdentifier): Promise<TableStorage>
  oldestTransactionMs(query: RunQuery): Promise<number>
}
