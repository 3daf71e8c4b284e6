import type {
  ProbeResult,
  DatabaseFacts,
  InfoFields,
  ReplicaCounts,
  ServerIdentity,
  TableStorage,
} from '../../../engine/facts.ts'
import type { SqlDriver, SqlValue } from '../connections/driver.ts'
import { SqlConflict, toReadableError } from '../connections/errors.ts'
import type { Connections } from '../connections/connections.ts'

/** Result rows with every column converted to a string. NULL becomes the empty string. */
export type TextRows = readonly (readonly string[])[]

/** Runs one statement that changes nothing. Rejects with the database's error. */
export type RunQuery = (text: string, values?: readonly SqlValue[]) => Promise<TextRows>

/** Returns a query function that uses the engine's connections, which apply a timeout to each statement. */
export function createQueryRunner(connections: Connections, dialect: SqlDriver['dialect']): RunQuery {
  return async (text, values = []) => {
    // Outside a transaction, a MySQL proxy may send SELECT and SHOW to a replica.
    const { rows } = await (dialect === 'mysql'
      ? connections.transaction((run) => run(text, values), {})
      : connections.run({ text, values }))
    return rows.map((row) => row.map(cellToString))
  }
}

function cellToString(cell: unknown): string {
  const text = String(cell)
  return cell === null ? '' : text
}

/** Resolves to the value of `work`, or to the reason why it failed. Never rejects. */
export async function toProbeResult<T>(work: Promise<T>): Promise<ProbeResult<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: errorMessageOf(error) }
  }
}

/** Returns the database's own error message, if there is one. */
export function errorMessageOf(error: unknown): string {
  return toReadableError(error instanceof SqlConflict ? error.cause : error).message
}

/** Returns the first row, or an empty row if there is none. */
export function firstRow([row = []]: TextRows): readonly string[] {
  return row
}

/** The lock table's quoted name (`table`), and its unquoted schema and name for catalog lookups. */
export interface TableIdentifier {
  readonly table: string
  readonly schema: string
  readonly name: string
}

/** The queries that collect facts from one kind of database. Each may reject, for example for lack of privileges. */
export interface FactQueries {
  /** A statement that returns the database's time in epoch milliseconds. */
  readonly time: string
  serverInfo(query: RunQuery): Promise<Pick<DatabaseFacts, 'product' | 'database' | 'user'>>
  settings(query: RunQuery): Promise<InfoFields>
  identity(query: RunQuery): Promise<ServerIdentity>
  replicaOf(query: RunQuery): Promise<string>
  replicas(query: RunQuery, settings: InfoFields): Promise<ReplicaCounts>
  storage(query: RunQuery, table: TableIdentifier): Promise<TableStorage>
  oldestTransactionMs(query: RunQuery): Promise<number>
}
