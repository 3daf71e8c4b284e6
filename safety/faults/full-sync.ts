/** Forces slow full resynchronisations of Redis replicas, as with a large data set. */
import { eventually } from '../../test/support/eventually.js'
import type { RedisServer } from '../../test/support/server.js'

/**
 * How long a slowed full sync waits before its snapshot. It is longer than any lease. If the library wrongly waits
 * for a syncing replica, locks stay unavailable for long enough to fail the `regrant` check.
 */
const SNAPSHOT_DELAY_SECONDS = 8
/** Lets writes arrive during the snapshot. */
const MAX_DELAY_PER_KEY_MICROSECONDS = 1_000
/** Limits the sum of the delays, because a busy run has tens of thousands of keys. */
const MAX_TOTAL_DELAY_MICROSECONDS = 10_000_000
const FULL_SYNC_TIMEOUT_MS = 90_000

/**
 * Forces all replicas to resynchronise fully. Resolves when the sync has started and no replica is online.
 */
export async function forceFullSync(primary: RedisServer): Promise<void> {
  await slowDownFullSync(primary)
  // A new replication ID rules out a partial sync.
  await primary.send('DEBUG', 'CHANGE-REPL-ID')
  await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
  const hasSyncStarted = async (): Promise<boolean> => {
    const info = String(await primary.send('INFO', 'replication'))
    return /state=(?!online)/.test(info) && !info.includes('state=online')
  }
  await eventually(hasSyncStarted, 'the replicas to start a full sync')
}

/** Waits until `replicaCount` replicas have received their snapshot, which the primary then lists as online. */
export async function waitForSnapshots(primary: RedisServer, replicaCount: number): Promise<void> {
  const areOnline = async (): Promise<boolean> =>
    String(await primary.send('INFO', 'replication')).split('state=online').length > replicaCount
  await eventually(areOnline, 'the replicas to receive their snapshots', FULL_SYNC_TIMEOUT_MS)
}

/** Waits until `replicaCount` replicas are online again, then restores the normal sync speed. */
export async function waitForFullSync(primary: RedisServer, replicaCount: number): Promise<void> {
  await waitForSnapshots(primary, replicaCount)
  await restoreFullSyncSpeed(primary)
}

/** Configures a primary so that each later full sync takes more than `SNAPSHOT_DELAY_SECONDS`. */
export async function slowDownFullSync(primary: RedisServer): Promise<void> {
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', SNAPSHOT_DELAY_SECONDS)
  const keyCount = Number(await primary.send('DBSIZE'))
  const delayPerKey = Math.min(
    MAX_DELAY_PER_KEY_MICROSECONDS,
    Math.ceil(MAX_TOTAL_DELAY_MICROSECONDS / keyCount),
  )
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', delayPerKey)
}

/** Restores the normal sync speed, and resolves when the replicas also have the writes made during the sync. */
export async function restoreFullSyncSpeed(primary: RedisServer): Promise<void> {
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', 0)
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 0)
  await waitForCatchUp(primary)
}

/**
 * Waits until all replicas have reached the primary's offset. A replica is listed as online as soon as its
 * snapshot is sent, and promoting it then would lose all later writes.
 */
async function waitForCatchUp(primary: RedisServer): Promise<void> {
  const readReplicationInfo = async (): Promise<string> => String(await primary.send('INFO', 'replication'))
  const primaryOffset = Number(/^master_repl_offset:(\d+)/m.exec(await readReplicationInfo())?.[1])
  const haveCaughtUp = async (): Promise<boolean> =>
    [...(await readReplicationInfo()).matchAll(/,offset=(\d+)/g)].every(
      ([, offset]) => Number(offset) >= primaryOffset,
    )
  await eventually(haveCaughtUp, 'the replicas to catch up', FULL_SYNC_TIMEOUT_MS)
}
