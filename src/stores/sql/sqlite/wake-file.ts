/**
 * The file `PATH-wake`, through which a process signals that it has committed messages. Its content has no
 * meaning. The database itself cannot be watched: its log changes before a commit is visible, and on macOS a
 * watcher opens the file.
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  openSync,
  statSync,
  watch,
  writeSync,
  type FSWatcher,
} from 'node:fs'

/** Wakes the processes that watch the lock file at `path`. */
export function signalWaiters(path: string): void {
  try {
    // In a folder that users share, a link could lead to any file.
    withFile(`${path}-wake`, constants.O_RDWR | constants.O_NOFOLLOW, (fd) => writeSync(fd, '\n'))
  } catch {
    // Subscribers also poll for messages.
  }
}

/** Calls `listener` after each {@link signalWaiters}, or with `rename` if the watched file is deleted. */
export function watchSignals(path: string, listener: (event: string) => void): FSWatcher {
  createWakeFile(path)
  return watch(`${path}-wake`, { persistent: false }, listener)
}

/** Creates the file with the database's mode and owner, as SQLite does its log, so that all its users can signal. */
function createWakeFile(path: string): void {
  const { mode, uid, gid } = statSync(path)
  try {
    withFile(`${path}-wake`, 'wx', (fd) => {
      fchmodSync(fd, mode & 0o666)
      fchownSync(fd, uid, gid)
    })
  } catch {
    // The file exists, or this user may not change its owner. If it is missing, watching it fails.
  }
}

function withFile(path: string, flags: string | number, work: (fd: number) => unknown): void {
  const fd = openSync(path, flags, 0o600)
  try {
    work(fd)
  } finally {
    closeSync(fd)
  }
}
