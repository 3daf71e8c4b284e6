/** Credentials and program locations shared by the test databases. */
import { findDatabase } from '../../../tools/servers/databases.mjs'

/** The superuser of every test database. */
export const USER = 'holdfast'
export const PASSWORD = 'secret'

/** Returns the URL of a database on this machine. */
export function urlOf(scheme: string, port: number, database: string): string {
  return `${scheme}://${USER}:${PASSWORD}@127.0.0.1:${port}/${database}`
}

/** Returns the directory of a database's executables. @throws if the database is not installed */
export function binDirectoryOf(kind: string, version: string | undefined): string {
  const name = version === undefined ? kind : `${kind}-${version}`
  const found = findDatabase(name)
  if (found === undefined)
    throw new Error(`no ${name} here: run \`node tools/servers/databases.mjs ${name}\``)
  return found
}
