/** Checks what a restart would lose. */
import type { ProbeResult, InfoFields } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

/** A server's persistence state and settings. */
export interface PersistenceFacts {
  readonly info: InfoFields
  readonly save: ProbeResult<string> | undefined
  readonly appendfsync: ProbeResult<string> | undefined
}

/** Checks which data survives a server restart. */
export function judgePersistence(facts: PersistenceFacts, find: Find): readonly Finding[] {
  const { info } = facts
  if (!info.has('aof_enabled')) return []
  return [
    ...judgeFailures(facts, find),
    ...(info.get('aof_enabled') === '1'
      ? judgeLog(facts.appendfsync, find)
      : judgeSnapshots(facts.save, find)),
  ]
}

/**
 * Mirrors the server's MISCONF rule: a failed snapshot blocks writes only if `save` is set, a failed AOF
 * rewrite never.
 */
function judgeFailures({ info, save }: PersistenceFacts, find: Find): readonly Finding[] {
  const failed = (field: string): boolean => (info.get(field) ?? 'ok') !== 'ok'
  const hasLog = info.get('aof_enabled') === '1'
  const plansSnapshots = save === undefined || 'why' in save || save.value !== ''
  const refusing = [
    ...(failed('rdb_last_bgsave_status') && plansSnapshots ? ['the last snapshot'] : []),
    ...(failed('aof_last_write_status') && hasLog ? ['the last write to the append-only file'] : []),
  ]
  if (refusing.length > 0) return [refusingWrites(find, refusing)]
  return failed('aof_last_bgrewrite_status') && hasLog ? [growingLog(find)] : []
}

function refusingWrites(find: Find, failed: readonly string[]): Finding {
  return find('error', 'persistence-failing', {
    what: `Persistence failed: ${failed.join(', ')}.`,
    consequence:
      'a server that cannot write to its disk refuses to acquire, renew and release (MISCONF) unless configured otherwise, and restarts with old data.',
    remedy: SEE_LOG,
  })
}

function growingLog(find: Find): Finding {
  return find('warning', 'persistence-failing', {
    what: 'Persistence failed: the last rewrite of the append-only file.',
    consequence:
      'locks work, and nothing is lost; but the file grows, until the disk is full and the server refuses every write (MISCONF).',
    remedy: SEE_LOG,
  })
}

const SEE_LOG = "see the server's log: usually the disk is full, or the folder is not writable."

function judgeLog(appendfsync: ProbeResult<string> | undefined, find: Find): readonly Finding[] {
  if (appendfsync === undefined || 'why' in appendfsync || appendfsync.value === 'always') return []
  if (appendfsync.value === 'no')
    return [
      find('warning', 'fsync-never', {
        what: 'appendonly is yes and appendfsync is no.',
        consequence:
          'when the machine fails, what was granted in the last half minute or so is forgotten: others get the same locks. A restart of the server alone forgets nothing.',
        remedy:
          'CONFIG SET appendfsync always (every grant is on the disk before it is answered), or everysec.',
      }),
    ]
  return [
    find('note', 'fsync-late', {
      what: `appendonly is yes and appendfsync is ${appendfsync.value}.`,
      consequence:
        'when the machine fails, what was granted in the last one or two seconds is forgotten: others get the same locks. A restart of the server alone forgets nothing.',
      remedy: 'CONFIG SET appendfsync always where that matters; it costs a disk write per operation.',
    }),
  ]
}

const KEEP_LOG =
  'CONFIG SET appendonly yes, and CONFIG REWRITE. For the members of a red lock also appendfsync always, which costs a disk write per operation.'

function judgeSnapshots(save: ProbeResult<string> | undefined, find: Find): readonly Finding[] {
  // An unreadable setting is already reported as `not-told`.
  if (save === undefined || 'why' in save) return []
  if (save.value === '')
    return [
      find('warning', 'no-persistence', {
        what: 'appendonly is no, and there are no snapshots (save is empty).',
        consequence:
          'after a restart every lock is free while its holder still works, semaphores and latches are gone, and a primary that starts empty empties its replicas.',
        remedy: KEEP_LOG,
      }),
    ]
  return [
    find('warning', 'snapshots-only', {
      what: `appendonly is no, and snapshots are taken now and then (save ${save.value}).`,
      consequence:
        'after a restart the server’s data is minutes old: locks taken since then are free while their holders work, and semaphores and latches count wrongly.',
      remedy: KEEP_LOG,
    }),
  ]
}
