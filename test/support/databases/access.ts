/** What the servers of tests have in common for those who connect. */
import { findDatabase } from '../../../tools/servers/databases.mjs'

/** The user of every server, who may do everything. */
export const USER = 'holdfast'
export const PASSWORD = 'secret'

/** The address of a server on this machine. */
export function urlOf(scheme: string, port: number, database: string): string {
  return `${scheme}://${USER}:${PASSWORD}@127.0.0.1:${port}/${database}`
}

/** The folder of a database's programs. @throws where they were not brought */
export function binDirectoryOf(kind: string, version: string | undefined): string {
  const name = version === undefined ? kind : `${kind}-${version}`
  const found = findDatabase(name)
  if (found === undefined)
    throw new Error(`no ${name} here: run \`node tools/servers/databases.mjs ${name}\``)
  return found
}
