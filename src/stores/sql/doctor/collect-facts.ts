/** Asks a database what there is to know of it. */
import type { Clock } from '../../../util/clock.js'
import { formatTableName } from '../../../options/database-options.js'
import type { SqlFacts, DatabaseFacts, TableFacts } from '../../../engine/facts.js'
import type { SqlDriver } from '../connections/driver.js'
import type { Connections } from '../connections/connections.js'
import type { Table } from '../table.js'
import { tryAccess } from './table-access.js'
import { asked, asking, whyOf, type Ask } from './query.js'
import { readClock, sendMessage } from './probes.js'
import { MYSQL_QUESTIONS } from './mysql-facts.js'
import { POSTGRES_QUESTIONS } from './postgres-facts.js'

/** Of the engine that asks. */
export interface ExaminedDatabase {
  readonly driver: SqlDriver
  readonly connections: Connections
  readonly clock: Clock
  readonly table: Table
  readonly createTable: boolean
  readonly listener: SqlDriver | undefined
}

const QUESTIONS = { postgres: POSTGRES_QUESTIONS, mysql: MYSQL_QUESTIONS }

/** Asks; never rejects. A database that does not answer the first question is asked no other. */
export async function examine(of: ExaminedDatabase, limitMs: number): Promise<SqlFacts> {
  const { driver, connections, clock, listener } = of
  const separateSubscriber = listener !== undefined && listener !== driver
  const { address, dialect } = driver
  const questions = QUESTIONS[dialect]
  const ask = asking(connections)
  try {
    const about = await questions.about(ask)
    const reading = await asked(readClock(connections, clock, questions.time))
    const settings = await asked(questions.settings(ask))
    const known = 'value' in settings ? settings.value : new Map<string, string>()
    const [identity, replicaOf, replicas, table, oldestTransactionMs, notificationReceived] =
      await Promise.all([
        asked(questions.identity(ask)),
        asked(questions.follows(ask)),
        asked(questions.followers(ask, known)),
        // There the whole cluster would stand still for the trial, though it makes nothing.
        asked(examineTable({ ...of, tries: known.get('wsrep_on') !== 'ON' }, ask)),
        asked(questions.oldestTransactionMs(ask)),
        examineMessages(of, limitMs),
      ])
    const facts = {
      identity,
      replicaOf,
      replicas,
      table,
      oldestTransactionMs,
      notificationReceived,
      separateSubscriber,
    }
    return { database: { address, dialect, ...about, clock: reading, settings, ...facts } }
  } catch (error) {
    return { database: { address, down: whyOf(error) } }
  }
}

async function examineTable(
  { table, createTable, driver, tries }: ExaminedDatabase & { readonly tries: boolean },
  ask: Ask,
): Promise<TableFacts> {
  const { table: located, dialect, namesakes, skippedHooks } = await table.inspect()
  const { schema = '', name } = located
  const access = await tryAccess(ask, { dialect, createTable, tries })
  const storage =
    access.state === 'exists'
      ? await asked(QUESTIONS[driver.dialect].storage(ask, { table: dialect.table, schema, name }))
      : undefined
  return {
    name: formatTableName(located),
    createStatement: dialect.create,
    ...access,
    storage,
    sameNameTables: namesakes,
    skippedHooks,
  }
}

async function examineMessages(
  { listener, connections, table: { messages } }: ExaminedDatabase,
  limitMs: number,
): Promise<DatabaseFacts['notificationReceived']> {
  if (listener === undefined || messages === undefined) return undefined
  const tell = (channel: string): Promise<unknown> => connections.run(messages.tell({ channel, payload: '' }))
  return asked(sendMessage({ listener, tell, limitMs }))
}
