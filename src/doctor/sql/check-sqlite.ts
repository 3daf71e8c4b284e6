import type { SqliteFacts } from '../../engine/facts.ts'
import type { Finding, FindingFactory } from '../finding.ts'
import { MOVE_ADVICE } from '../remedies.ts'

/** Writers keep the log near 4 MiB, unless a reader prevents checkpoints. */
const LARGE_LOG_BYTES = 64 * 1_024 * 1_024

/** Checks a SQLite lock file and the file system that holds it. */
export function checkSqlite(facts: SqliteFacts, finding: FindingFactory): readonly Finding[] {
  const { isInMemory, sharedFileSystem, logBytes, linkCount, missingTable, otherTables } = facts
  return [
    missingTable !== undefined &&
      finding('error', 'table-missing', {
        what: `The table ${missingTable} does not exist, and the option createTable is false.`,
        consequence: 'no lock can be acquired.',
        remedy: 'remove the option.',
      }),
    sharedFileSystem !== undefined &&
      finding('warning', 'file-sharing', {
        what: `The lock file is on a ${sharedFileSystem} file system, which may be shared with another machine.`,
        consequence:
          'processes on two machines, or in a virtual machine and its host, can hold the same lock.',
        remedy: `put the file on a local disk. ${MOVE_ADVICE}`,
      }),
    !facts.listsMounts && unknownMountFinding(finding),
    linkCount > 1 &&
      finding('warning', 'file-sharing', {
        what: `The lock file has ${String(linkCount)} hard links.`,
        consequence: 'new processes refuse the file, because different links would not share their locks.',
        remedy: `use one path, or symbolic links. ${MOVE_ADVICE}`,
      }),
    otherTables.length > 0 &&
      finding('warning', 'file-sharing', {
        what: `The lock file also has tables of another program: ${otherTables.join(', ')}.`,
        consequence: "Holdfast's and that program's writes block each other, and can damage the file.",
        remedy: `give Holdfast a file of its own. ${MOVE_ADVICE}`,
      }),
    logBytes > LARGE_LOG_BYTES &&
      finding('warning', 'table-grown', {
        what: `The -wal file has grown to ${String(Math.round(logBytes / 1_024 / 1_024))} MiB.`,
        consequence: 'the file grows with every write until the disk is full.',
        remedy: 'end the program that keeps a read transaction open on the lock file.',
      }),
    isInMemory &&
      finding('note', 'no-persistence', {
        what: 'The lock file is in memory (tmpfs).',
        consequence:
          'a reboot erases the ticks of jobs, the counts of semaphores and latches, and counter tokens.',
        remedy: `if you need any of these, put the file on a disk. ${MOVE_ADVICE}`,
      }),
    facts.lacksReleaseOnExit === true &&
      finding('note', 'no-release-on-exit', {
        what: "Release on exit is unavailable, because this process cannot identify the system's process table.",
        consequence: 'if it dies, its locks stay taken until their TTL ends.',
        remedy: 'on Linux, let it read /proc. Otherwise, lower lockWatchdogTimeout if that is too long.',
      }),
  ].filter((item) => item !== false)
}

function unknownMountFinding(finding: FindingFactory): Finding {
  return finding('note', 'not-told', {
    what: 'This system does not list its mounts in /proc.',
    consequence: 'the doctor could not check how the lock file is mounted.',
    remedy: 'check that the file is on a local disk, and that containers mount its whole folder.',
  })
}
