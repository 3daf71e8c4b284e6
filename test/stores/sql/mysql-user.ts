import { createConnection } from 'mysql2/promise'
import type { UserConnection } from './confirm.suite.ts'

/** Opens an application connection to MySQL or MariaDB. */
export async function connectUser(url: string): Promise<UserConnection> {
  const connection = await createConnection(url)
  return { run: (text) => connection.query(text), end: () => connection.end() }
}
