/** Forces slow full resynchronisations of Redis replicas, as with a large data set. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../test/support/eventually.ts'
import type { RedisServer } from '../../test/support/server.ts'
import { now } from '../history/journal.ts'
import type { FaultContext } from './fault.ts'
import { SyncProgress } from './sync-progress.ts'

/**
 * How long the snapshot is held back after the fault has ended. It is longer than any lease. If the library wrongly
 * waits for a syncing replica, locks stay unavailable for long enough to fail the `regrant` check.
 */
const SNAPSHOT_DELAY_MS = 8_000
/** Lets writes arrive during the snapshot. */
const MAX_DELAY_PER_KEY_MICROSECONDS = 1_000
/** Limits the sum of the delays, because a busy run has tens of thousands of keys. */
const MAX_TOTAL_DELAY_MICROSECONDS = 10_000_000
const FULL_SYNC_TIMEOUT_MS = 90_000
const POLL_MS = 20

/**
 * Forces all replicas to resynchronise fully. Resolves when the sync has started and no replica is online.
 */
export async function forceFullSync(primary: RedisServer): Promise<void> {
  await holdBackSnapshots(primary)
  // A new replication ID rules out a partial sync.
  await primary.send('DEBUG', 'CHANGE-REPL-ID')
  await primary.send('CLIENT', 'KILL', 'TYPE', 'replica')
  const hasSyncStarted = async (): Promise<boolean> => {
    const info = String(await primary.send('INFO', 'replication'))
    return /state=(?!online)/.test(info) && !info.includes('state=online')
  }
  await eventually(hasSyncStarted, 'the replicas to start a full sync')
}

/** Kills a replica and starts it empty. With the file of its last sync, it might get by with a partial one. */
export async function restartWithoutSnapshot(replica: RedisServer): Promise<void> {
  await replica.kill()
  rmSync(join(replica.dir, 'dump.rdb'), { force: true })
  await replica.start()
}

/** Configures a primary so that no full sync gets its snapshot until {@link finishFullSync}, and then slowly. */
export async function holdBackSnapshots(primary: RedisServer): Promise<void> {
  await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', FULL_SYNC_TIMEOUT_MS / 1_000)
  const keyCount = Number(await primary.send('DBSIZE'))
  const delayPerKey = Math.min(
    MAX_DELAY_PER_KEY_MICROSECONDS,
    Math.ceil(MAX_TOTAL_DELAY_MICROSECONDS / keyCount),
  )
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', delayPerKey)
}

/**
 * Lets a full sync go on after a delay, and resolves when all replicas have caught up: promoting one earlier would
 * lose writes. Only the time in which the library may wait for these replicas is recorded as a fault.
 */
export async function finishFullSync(
  context: FaultContext,
  primary: RedisServer,
  replicaCount: number,
): Promise<void> {
  const sendSnapshots = async (): Promise<void> => {
    await sleep(SNAPSHOT_DELAY_MS)
    await primary.send('CONFIG', 'SET', 'repl-diskless-sync-delay', 0)
  }
  await Promise.all([sendSnapshots(), followSync(context, primary, replicaCount)])
  await primary.send('CONFIG', 'SET', 'rdb-key-save-delay', 0)
}

async function followSync(context: FaultContext, primary: RedisServer, replicaCount: number): Promise<void> {
  const { name, replication } = context.topology
  const progress = new SyncProgress({ acks: replication?.acks, hasWitness: name !== 'replicas' })
  const endAt = now() + FULL_SYNC_TIMEOUT_MS
  const pollWhile = async (delaysWrites: boolean): Promise<void> => {
    while (progress.caughtUp < replicaCount && progress.delaysWrites === delaysWrites) {
      if (now() > endAt) throw new Error('the replicas did not finish their full sync')
      await sleep(POLL_MS)
      progress.observe(String(await primary.send('INFO', 'replication')), now())
    }
  }
  while (progress.caughtUp < replicaCount) {
    await pollWhile(false)
    if (progress.caughtUp < replicaCount)
      await context.recordAsFault('replicas load their snapshots', () => pollWhile(true))
  }
}
