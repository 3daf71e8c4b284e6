/** Semi-synchronous replication of MySQL and MariaDB. */
import { eventually } from '../eventually.ts'
import { PASSWORD, USER } from './access.ts'
import { MYSQL_CLIENTS } from './clients.ts'
import { startMariadb, startMysql } from './mysql.ts'
import type { Replication } from './replicated.ts'
import type { DatabaseOptions, DatabaseServer } from './server.ts'

/** Whether a commit waits for the replica before other sessions can see it, or afterwards. */
export type WaitPoint = 'AFTER_SYNC' | 'AFTER_COMMIT'

/** MySQL and MariaDB have the same feature under different names. */
interface ReplicationFlavor {
  readonly start: (options: DatabaseOptions) => Promise<DatabaseServer>
  readonly source: 'source' | 'master'
  readonly replica: 'replica' | 'slave'
  readonly settings: Readonly<Record<string, string>>
  readonly follow: (port: number) => string
}

const FLAVORS: Readonly<Record<'mysql' | 'mariadb', ReplicationFlavor>> = {
  mysql: {
    start: startMysql,
    source: 'source',
    replica: 'replica',
    settings: { plugin_load: 'semisync_source.so;semisync_replica.so' },
    follow: (port) => `CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = ${port},
      SOURCE_USER = '${USER}', SOURCE_PASSWORD = '${PASSWORD}', GET_SOURCE_PUBLIC_KEY = 1`,
  },
  mariadb: {
    start: startMariadb,
    source: 'master',
    replica: 'slave',
    settings: { log_bin: 'binlog' },
    follow: (port) => `CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = ${port},
      MASTER_USER = '${USER}', MASTER_PASSWORD = '${PASSWORD}'`,
  },
}

/** After this timeout a source continues without its replica. */
const NO_FALLBACK_MS = 3_600_000
const KILL = { cancel: 'KILL QUERY', terminate: 'KILL CONNECTION' }
const UNKNOWN_THREAD = 1094

export function semiSynchronous(name: keyof typeof FLAVORS, waitPoint: WaitPoint): Replication {
  const { start, source, replica, settings, follow } = FLAVORS[name]
  const startWith = (own: object) =>
    start({ fast: true, settings: { max_connections: 500, ...settings, ...own } })
  return {
    staysSynchronous: false,
    startPrimary: () =>
      startWith({
        server_id: 1,
        [`rpl_semi_sync_${source}_enabled`]: 'ON',
        [`rpl_semi_sync_${source}_wait_point`]: waitPoint,
        [`rpl_semi_sync_${source}_timeout`]: NO_FALLBACK_MS,
      }),
    startStandby: async (primary, linkPort) => {
      const standby = await startWith({ server_id: 2, [`rpl_semi_sync_${replica}_enabled`]: 'ON' })
      await query(standby, follow(linkPort))
      await query(standby, 'START REPLICA')
      const clients = `SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_${source}_clients'`
      await eventually(
        async () => (await query(primary, clients))[0]?.['Value'] === '1',
        'the replica is semi-synchronous',
      )
      return standby
    },
    promote: async (standby) => {
      await query(standby, 'STOP REPLICA IO_THREAD')
      await eventually(async () => {
        const [status = {}] = await query(standby, 'SHOW REPLICA STATUS')
        return Object.values(status).some((value) => /has read all relay log/.test(String(value)))
      }, 'the replica has applied its relay log')
      await query(standby, 'STOP REPLICA')
    },
    interrupt: async (primary, how) => {
      const waiting = await query(
        primary,
        "SELECT id AS id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'",
      )
      for (const { id } of waiting) await query(primary, `${KILL[how]} ${Number(id)}`).catch(unlessEnded)
      return waiting.length
    },
  }
}

async function query({ url }: DatabaseServer, statement: string): Promise<Record<string, unknown>[]> {
  return (await MYSQL_CLIENTS.mysql2(url.replace(/^mariadb/, 'mysql'), statement)) as Record<
    string,
    unknown
  >[]
}

function unlessEnded(error: unknown): void {
  if ((error as { errno?: number }).errno !== UNKNOWN_THREAD) throw error
}
