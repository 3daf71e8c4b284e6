/** The stores of the traffic benchmark. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startMariadb, startMysql } from '../../test/support/databases/mysql.ts'
import { startZookeeper } from '../../test/support/zookeeper/server.ts'
import { ensureDatabase } from '../../tools/servers/databases.mjs'
import { ensureZookeeper } from '../../tools/servers/zookeeper.mjs'
import type { Contender } from '../contenders/index.mjs'
import { FLEET_STORES } from './fleet-stores.ts'

export interface TrafficStore {
  readonly name: string
  readonly client: Contender['client']
  start(processes: number): Promise<AsyncDisposable & { readonly url: string }>
}

export const TRAFFIC_STORES: readonly TrafficStore[] = [
  ...FLEET_STORES,
  { name: 'MySQL', client: 'mysql2', start: () => ensureDatabase('mysql').then(() => startMysql()) },
  { name: 'MariaDB', client: 'mysql2', start: () => ensureDatabase('mariadb').then(() => startMariadb()) },
  { name: 'ZooKeeper', client: 'ZooKeeper', start: () => ensureZookeeper().then(() => startZookeeper()) },
  {
    name: 'SQLite',
    client: 'node:sqlite',
    async start() {
      const folder = await mkdtemp(join(tmpdir(), 'holdfast-bench-'))
      return {
        url: `sqlite:${join(folder, 'locks.db')}`,
        [Symbol.asyncDispose]: () => rm(folder, { recursive: true }),
      }
    },
  },
]
