/** PostgreSQL's synchronous streaming replication. */
import { execFile } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { eventually } from '../eventually.ts'
import { PASSWORD, USER } from './access.ts'
import { POSTGRES_CLIENTS } from './clients.ts'
import { startPostgres } from './postgres.ts'
import type { Replication } from './replicated.ts'
import type { DatabaseOptions, DatabaseServer } from './server.ts'

const { pg: query } = POSTGRES_CLIENTS
const run = promisify(execFile)

/** Standbys get these settings too, so that a promoted standby commits nothing until it has a standby of its own. */
const SYNCHRONOUS = {
  synchronous_commit: 'on',
  synchronous_standby_names: '*',
  wal_keep_size: '256MB',
  wal_retrieve_retry_interval: '100ms',
}
const INTERRUPT = { cancel: 'pg_cancel_backend', terminate: 'pg_terminate_backend' }

export function postgresReplication(options: DatabaseOptions = {}): Replication {
  const settings = { ...SYNCHRONOUS, ...options.settings }
  return {
    staysSynchronous: true,
    startPrimary: () => startPostgres({ ...options, settings }),
    startStandby: async (primary, linkPort) => {
      const source = `host=127.0.0.1 port=${linkPort} user=${USER} password=${PASSWORD}`
      const standby = await startPostgres({
        ...options,
        settings: { ...settings, primary_conninfo: source },
        prepare: (dir) => copyForStandby(primary, join(dir, 'data')),
      })
      const synchronous =
        "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND state = 'streaming'"
      await eventually(
        async () => (await query(primary.url, synchronous)).length > 0,
        'the standby is synchronous',
      )
      return standby
    },
    promote: async ({ url }) => {
      await query(url, 'SELECT pg_promote()')
    },
    interrupt: async ({ url }, how) => {
      const waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
      return (await query(url, `SELECT ${INTERRUPT[how]}(pid) ${waiting}`)).length
    },
  }
}

/** A copy of a paused server is what a crash would leave, so it needs no `pg_basebackup`. */
async function copyForStandby(primary: DatabaseServer, target: string): Promise<void> {
  // After a promotion, only a checkpoint records the new timeline.
  await query(primary.url, 'CHECKPOINT')
  primary.pause()
  try {
    await run('cp', ['-Rp', join(primary.dir, 'data'), target])
  } finally {
    primary.resume()
  }
  rmSync(join(target, 'postmaster.pid'))
  writeFileSync(join(target, 'standby.signal'), '')
}
