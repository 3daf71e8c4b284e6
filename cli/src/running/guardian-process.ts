import { fork, type ChildProcess, type IOType } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { inheritedDescriptors } from './descriptors.js'
import { extraStdio, firstFreeFd } from './stdio.js'
import { isInForeground } from './terminal.js'

let preforkedGuardian: ChildProcess | undefined

/**
 * Starts the guardian process early, so that it boots while this process acquires the lock. If the guardian
 * is never used, it exits with this process.
 *
 * Does nothing in the foreground of a terminal. There, the user could move holdfast to the background during
 * the wait, and a background guardian has to be forked with different options.
 */
export function preforkGuardian(): void {
  if (isInForeground()) return
  preforkedGuardian = forkGuardian(false)
  preforkedGuardian.unref()
  preforkedGuardian.channel?.unref()
}

/**
 * Returns the guardian process that was started early, or forks a new one. Node buffers the guardian's
 * messages until the caller adds a listener.
 */
export function takeGuardian(foreground: boolean): ChildProcess {
  const guardian = preforkedGuardian
  preforkedGuardian = undefined
  if (guardian?.connected !== true) return forkGuardian(foreground)
  if (foreground) {
    guardian.disconnect()
    return forkGuardian(true)
  }
  guardian.ref()
  guardian.channel?.ref()
  return guardian
}

/**
 * Forks a guardian process. NODE_OPTIONS is not passed on, so the guardian runs without Yarn's loader and
 * cannot load from Yarn's zip archives. For that reason, package.json sets `preferUnplugged`.
 */
function forkGuardian(foreground: boolean): ChildProcess {
  const descriptors = inheritedDescriptors()
  const channel = firstFreeFd(descriptors)
  const stdio: (IOType | 'ipc' | number)[] = ['inherit', 'inherit', 'inherit', ...extraStdio(descriptors)]
  stdio[channel] = 'ipc'
  return fork(fileURLToPath(new URL('guardian.js', import.meta.url)), [], {
    stdio,
    execArgv: [],
    // These two variables are meant for the command, which gets its environment from the `start` message.
    // Parsing the certificates would slow the guardian's start-up.
    env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
    // Start a background guardian in its own session, so that a SIGKILL or SIGSTOP sent to this process group
    // misses it. A foreground guardian must stay in this session to give the terminal to the command.
    detached: !foreground,
  })
}
