/** The demo's own statements, over a connection that is opened anew when the server has ended it: most of the time it rests. */
import { systemClock } from '../src/util/clock.js'
import { openSql } from '../src/stores/sql/clients/connect.js'
import type { SqlConnection } from '../src/stores/sql/connections/driver.js'
import { Connections } from '../src/stores/sql/connections/connections.js'

export type Statements = Pick<SqlConnection, 'run' | 'end'>

const CONNECT_WITHIN_MS = 5_000

export async function openStatements(url: string): Promise<Statements> {
  const driver = await openSql(url, CONNECT_WITHIN_MS)
  const limits = { maxConnections: 1, timeoutMs: CONNECT_WITHIN_MS, clock: systemClock }
  const connections = new Connections(driver, limits)
  return {
    run: (text, values) => connections.run({ text, values }),
    end: () => connections.close(),
  }
}
