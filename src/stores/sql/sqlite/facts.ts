import { statSync } from 'node:fs'
import { dirname } from 'node:path'
import type { SqliteFacts, UnavailableServer } from '../../../engine/facts.ts'
import { printable } from '../../../identity.ts'
import type { ResolvedDatabase } from '../../../options/database-options.ts'
import { errorMessageOf } from '../doctor/query.ts'
import type { SqliteConnection } from './connection.ts'
import { OTHER_TABLES } from './other-data.ts'
import { describeFileSystem, isMountedAlone } from './paths.ts'
import { ownProcessId } from './processes.ts'

/** Collects the facts about a lock file, and closes the connection. Never rejects. */
export async function collectFileFacts(
  address: string,
  connecting: Promise<SqliteConnection>,
  { table, createTable }: ResolvedDatabase,
): Promise<SqliteFacts | UnavailableServer> {
  let connection: SqliteConnection | undefined
  try {
    connection = await connecting
    const { realPath } = connection
    const { rows } = await connection.run('SELECT name FROM pragma_table_info(?)', [table.name])
    const otherTables = await connection.run(OTHER_TABLES, [])
    const stats = statSync(realPath, { throwIfNoEntry: false })
    // An empty transaction needs the write lock, and changes nothing.
    if (stats !== undefined) await connection.run('COMMIT', [])
    return {
      address,
      dialect: 'sqlite',
      realPath,
      ...describeFileSystem(dirname(realPath)),
      logBytes: statSync(`${realPath}-wal`, { throwIfNoEntry: false })?.size ?? 0,
      listsMounts: isMountedAlone(realPath) !== undefined,
      lacksReleaseOnExit: ownProcessId() === undefined,
      linkCount: stats?.nlink ?? 0,
      otherTables: otherTables.rows.map(([name]) => printable(String(name))),
      missingTable: rows.length === 0 && !createTable ? table.name : undefined,
    }
  } catch (error) {
    return { address, down: errorMessageOf(error) }
  } finally {
    connection?.destroy()
  }
}
