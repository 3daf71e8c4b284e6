/** Checks what a restart would lose. */
import type { ProbeResult, InfoFields } from '../../engine/facts.js'
import type { FindingFactory, Finding } from '../finding.js'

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
 * Mirrors the server's MISCONF rule: a failed snapshot blocks writes only if `save` is set, a failed AOF
 * rewrite never.
 */
function checkWriteFailures({ info, save }: PersistenceFacts, finding: FindingFactory): readonly Finding[] {
  const failed = (field: string): boolean => (info.get(field) ?? 'ok') !== 'ok'
  const aofEnabled = info.get('aof_enabled') === '1'
  const snapshotsEnabled = save === undefined || 'why' in save || save.value !== ''
  const blockingFailures = [
    ...(failed('rdb_last_bgsave_status') && snapshotsEnabled ? ['the last snapshot'] : []),
    ...(failed('aof_last_write_status') && aofEnabled ? ['the last write to the append-only file'] : []),
  ]
  if (blockingFailures.length > 0) return [writesBlocked(finding, blockingFailures)]
  return failed('aof_last_bgrewrite_status') && aofEnabled ? [rewriteFailed(finding)] : []
}

function writesBlocked(finding: FindingFactory, failed: readonly string[]): Finding {
  return finding('error', 'persistence-failing', {
    what: `Persistence failed: ${failed.join(', ')}.`,
    consequence:
      'a server that cannot write to its disk refuses to acquire, renew and release (MISCONF) unless configured otherwise, and restarts with old data.',
    remedy: CHECK_SERVER_LOG,
  })
}

function rewriteFailed(finding: FindingFactory): Finding {
  return finding('warning', 'persistence-failing', {
    what: 'Persistence failed: the last rewrite of the append-only file.',
    consequence:
      'locks work, and nothing is lost; but the file grows, until the disk is full and the server refuses every write (MISCONF).',
    remedy: CHECK_SERVER_LOG,
  })
}

const CHECK_SERVER_LOG = "see the server's log: usually the disk is full, or the folder is not writable."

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
          'when the machine fails, what was granted in the last half minute or so is forgotten: others get the same locks. A restart of the server alone forgets nothing.',
        remedy:
          'CONFIG SET appendfsync always (every grant is on the disk before it is answered), or everysec.',
      }),
    ]
  return [
    finding('note', 'fsync-late', {
      what: `appendonly is yes and appendfsync is ${appendfsync.value}.`,
      consequence:
        'when the machine fails, what was granted in the last one or two seconds is forgotten: others get the same locks. A restart of the server alone forgets nothing.',
      remedy: 'CONFIG SET appendfsync always where that matters; it costs a disk write per operation.',
    }),
  ]
}

const ENABLE_AOF =
  'CONFIG SET appendonly yes, and CONFIG REWRITE. For the members of a red lock also appendfsync always, which costs a disk write per operation.'

function checkSnapshots(save: ProbeResult<string> | undefined, finding: FindingFactory): readonly Finding[] {
  // An unreadable setting is already reported as `not-told`.
  if (save === undefined || 'why' in save) return []
  if (save.value === '')
    return [
      finding('warning', 'no-persistence', {
        what: 'appendonly is no, and there are no snapshots (save is empty).',
        consequence:
          'after a restart every lock is free while its holder still works, semaphores and latches are gone, and a primary that starts empty empties its replicas.',
        remedy: ENABLE_AOF,
      }),
    ]
  return [
    finding('warning', 'snapshots-only', {
      what: `appendonly is no, and snapshots are taken now and then (save ${save.value}).`,
      consequence:
        'after a restart the server’s data is minutes old: locks taken since then are free while their holders work, and semaphores and latches count wrongly.',
      remedy: ENABLE_AOF,
    }),
  ]
}
