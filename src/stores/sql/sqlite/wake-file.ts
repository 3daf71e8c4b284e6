/**
 * The file `PATH-wake`, through which a process signals that it has committed messages. Its content has no
 * meaning. The database itself cannot be watched: its log changes before a commit is visible, and on macOS a
 * watcher opens the file.
 */
import { closeSync, openSync, statSync, watch, writeFileSync, type FSWatcher } from 'node:fs'

/** Wakes the processes that watch the lock file at `path`. */
export function signalWaiters(path: string): void {
  try {
    writeFileSync(`${path}-wake`, '\n', { flag: 'r+' })
  } catch {
    // Subscribers also poll for messages.
  }
}

/** Calls `listener` after each {@link signalWaiters}, or with `rename` if the watched file is deleted. */
export function watchSignals(path: string, listener: (event: string) => void): FSWatcher {
  closeSync(openSync(`${path}-wake`, 'a', statSync(path).mode))
  return watch(`${path}-wake`, { persistent: false }, listener)
}
