/** Checks whether a Redis server's persistence settings keep locks through a restart. */
import type { ProbeResult, InfoFields } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { configRemedy, ENABLE_AOF_REMEDY } from '../remedies.ts'

/** A server's persistence state and settings. */
export interface PersistenceFacts {
  readonly info: InfoFields
  readonly save: ProbeResult<string> | undefined
  readonly appendfsync: ProbeResult<string> | undefined
}

/** Checks which data survives a server restart. */
export function checkPersistence(facts: PersistenceFacts, finding: FindingFactory): readonly Finding[] {
  const { info } = facts
  if (!info.has('aof_enabled')) return []
  return [
    ...checkWriteFailures(facts, finding),
    ...(info.get('aof_enabled') === '1'
      ? checkAppendFsync(facts.appendfsync, finding)
      : checkSnapshots(facts.save, finding)),
  ]
}

/**
 * Reports that Redis failed to save its data to disk. The failure is an error if it makes Redis reject writes
 * (MISCONF). A failed snapshot does that only if `save` is set. A failed rewrite of the append-only file
 * never does, so it is a warning.
 */
function checkWriteFailures({ info, save }: PersistenceFacts, finding: FindingFactory): readonly Finding[] {
  const hasFailed = (field: string): boolean => (info.get(field) ?? 'ok') !== 'ok'
  const aofEnabled = info.get('aof_enabled') === '1'
  const snapshotsEnabled = save === undefined || 'why' in save || save.value !== ''
  const blockingFailures = [
    ...(hasFailed('rdb_last_bgsave_status') && snapshotsEnabled ? ['the last snapshot'] : []),
    ...(hasFailed('aof_last_write_status') && aofEnabled ? ['the last write to the append-only file'] : []),
  ]
  if (blockingFailures.length > 0) return [writesBlockedFinding(finding, blockingFailures)]
  return hasFailed('aof_last_bgrewrite_status') && aofEnabled ? [rewriteFailedFinding(finding)] : []
}

function writesBlockedFinding(finding: FindingFactory, failedWrites: readonly string[]): Finding {
  return finding('error', 'persistence-failing', {
    what: `The server could not save its data: ${failedWrites.join(' and ')} failed.`,
    consequence:
      'by default the server then rejects writes (MISCONF), so locks cannot be acquired, renewed or released. A restart loads outdated data.',
    remedy: CHECK_LOG_REMEDY,
  })
}

function rewriteFailedFinding(finding: FindingFactory): Finding {
  return finding('warning', 'persistence-failing', {
    what: 'The last rewrite of the append-only file failed.',
    consequence:
      'locks still work, but the file keeps growing until the disk is full and the server rejects every write (MISCONF).',
    remedy: CHECK_LOG_REMEDY,
  })
}

const CHECK_LOG_REMEDY = "check the server's log: usually the disk is full, or the directory is not writable."

function checkAppendFsync(
  appendfsync: ProbeResult<string> | undefined,
  finding: FindingFactory,
): readonly Finding[] {
  if (appendfsync === undefined || 'why' in appendfsync || appendfsync.value === 'always') return []
  if (appendfsync.value === 'no')
    return [
      finding('warning', 'fsync-never', {
        what: 'appendonly is yes and appendfsync is no.',
        consequence:
          'if the machine crashes, locks granted in about the last 30 seconds are lost and can be granted again. Restarting only the server process loses nothing.',
        remedy: `${configRemedy('appendfsync always')} The value everysec costs less, but can lose the last one or two seconds.`,
      }),
    ]
  return [
    finding('note', 'fsync-late', {
      what: `appendonly is yes and appendfsync is ${appendfsync.value}.`,
      consequence:
        'if the machine crashes, locks granted in the last one or two seconds are lost and can be granted again. Restarting only the server process loses nothing.',
      remedy: `if that risk is unacceptable, ${configRemedy('appendfsync always')} Every application's writes then wait for the disk.`,
    }),
  ]
}

const PERSISTENCE_REMEDY = `${ENABLE_AOF_REMEDY} On the members of a red lock, also set appendfsync always, which costs a disk write per operation.`

function checkSnapshots(
  saveSetting: ProbeResult<string> | undefined,
  finding: FindingFactory,
): readonly Finding[] {
  // If the setting could not be read, `checkFailedProbes` has already reported that.
  if (saveSetting === undefined || 'why' in saveSetting) return []
  if (saveSetting.value === '')
    return [
      finding('warning', 'no-persistence', {
        what: 'appendonly is no, and there are no snapshots (save is empty).',
        consequence:
          'a restart frees every lock while its holder is still working, and deletes all semaphores and latches. A primary that restarts empty also empties its replicas.',
        remedy: PERSISTENCE_REMEDY,
      }),
    ]
  return [
    finding('warning', 'snapshots-only', {
      what: `appendonly is no, so data is saved only in periodic snapshots (save ${saveSetting.value}).`,
      consequence:
        'a restart can load data that is minutes old: newer locks are freed while their holders are still working, and semaphores and latches have wrong counts.',
      remedy: PERSISTENCE_REMEDY,
    }),
  ]
}
