/** Collects the facts about a SQL database that the doctor evaluates. */
import type { Clock } from '../../../util/clock.ts'
import { formatTableName } from '../../../options/database-options.ts'
import type { SqlFacts, DatabaseFacts, TableFacts } from '../../../engine/facts.ts'
import type { SqlDriver } from '../connections/driver.ts'
import type { Connections } from '../connections/connections.ts'
import { findPublications } from '../dialects/surroundings.ts'
import type { Table } from '../table.ts'
import { createStatementsOf } from '../table-creation.ts'
import { quoteIdentifier } from '../table-locator.ts'
import { probeAccess } from './table-access.ts'
import { toProbeResult, createQueryRunner, errorMessageOf, type RunQuery } from './query.ts'
import { readClock, probeNotifications } from './probes.ts'
import { MYSQL_FACT_QUERIES, usesLoginCache } from './mysql-facts.ts'
import { POSTGRES_FACT_QUERIES } from './postgres-facts.ts'

/** The parts of the engine that {@link collectFacts} uses. */
export interface FactsDependencies {
  readonly driver: SqlDriver
  readonly connections: Connections
  readonly clock: Clock
  readonly table: Table
  readonly createTable: boolean
  readonly listener: SqlDriver | undefined
}

const FACT_QUERIES = { postgres: POSTGRES_FACT_QUERIES, mysql: MYSQL_FACT_QUERIES }

/** Queries the database for all facts. If the first query fails, reports the database as down. Never rejects. */
export async function collectFacts(deps: FactsDependencies, timeoutMs: number): Promise<SqlFacts> {
  const { driver, connections, clock, listener } = deps
  const hasSeparateSubscriber = listener !== undefined && listener !== driver
  const { address, dialect } = driver
  const queries = FACT_QUERIES[dialect]
  const query = createQueryRunner(connections, dialect)
  try {
    const serverInfo = await queries.serverInfo(query)
    const clockReading = await toProbeResult(readClock(connections, clock, queries.time))
    const settings = await toProbeResult(queries.settings(query))
    const knownSettings = 'value' in settings ? settings.value : new Map<string, string>()
    const [identity, replicaOf, replicas, table, oldestTransactionMs, notificationReceived] =
      await Promise.all([
        toProbeResult(queries.identity(query)),
        toProbeResult(queries.replicaOf(query)),
        toProbeResult(queries.replicas(query, knownSettings)),
        // Skip the CREATE TABLE probe on Galera, where even a failing DDL statement blocks the whole cluster.
        toProbeResult(
          collectTableFacts({ ...deps, probesCreate: knownSettings.get('wsrep_on') !== 'ON' }, query),
        ),
        toProbeResult(queries.oldestTransactionMs(query)),
        checkNotifications(deps, timeoutMs),
      ])
    const facts = {
      identity,
      replicaOf,
      replicas,
      table,
      oldestTransactionMs,
      notificationReceived,
      separateSubscriber: hasSeparateSubscriber,
      ...((await driver.cannotSendPassword?.()) === true && {
        needsCachedLogin: await toProbeResult(usesLoginCache(query)),
      }),
    }
    return { database: { address, dialect, ...serverInfo, clock: clockReading, settings, ...facts } }
  } catch (error) {
    return { database: { address, down: errorMessageOf(error) } }
  }
}

async function collectTableFacts(
  {
    table,
    createTable,
    driver,
    connections,
    probesCreate,
  }: FactsDependencies & { readonly probesCreate: boolean },
  query: RunQuery,
): Promise<TableFacts> {
  const location = await table.inspect()
  const { table: tableName, dialect, sameNameTables, skippedHooks } = location
  const { schema = '', name } = tableName
  const isSchemaMissing = location.createSchema !== undefined
  const access = await probeAccess(query, { dialect, createTable, probesCreate, isSchemaMissing })
  const storage =
    access.state === 'exists'
      ? await toProbeResult(
          FACT_QUERIES[driver.dialect].storage(query, { table: dialect.table, schema, name }),
        )
      : undefined
  const publicationsQuery = findPublications(schema)
  const publications =
    driver.dialect === 'postgres' && access.state !== 'exists'
      ? await toProbeResult(connections.run(publicationsQuery).then(publicationsQuery.parse))
      : undefined
  return {
    name: formatTableName(tableName),
    quotedName: dialect.table,
    quotedSchema: driver.dialect === 'postgres' && schema !== '' ? quoteIdentifier(schema, '"') : undefined,
    createStatement: createStatementsOf(location),
    ...access,
    storage,
    publications,
    sameNameTables,
    skippedHooks,
  }
}

async function checkNotifications(
  { listener, connections, table: { notifications } }: FactsDependencies,
  timeoutMs: number,
): Promise<DatabaseFacts['notificationReceived']> {
  if (listener === undefined || notifications === undefined) return undefined
  const notify = (channel: string): Promise<unknown> =>
    connections.run(notifications.notify({ channel, payload: '' }))
  return toProbeResult(probeNotifications({ listener, notify, timeoutMs }))
}
