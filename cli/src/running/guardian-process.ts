import { fork, type ChildProcess, type IOType } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { inheritedDescriptors } from './descriptors.js'
import { extraStdio, firstFreeFd } from './stdio.js'
import { isInForeground } from './terminal.js'

let preforkedGuardian: ChildProcess | undefined

/**
 * Starts the guardian, the child process that will run the command, so that it boots while this process
 * acquires the lock. If the guardian is never used, it exits with this process.
 *
 * Does nothing if holdfast is a terminal's foreground job. The user could move holdfast to the background
 * while it waits for the lock, and the guardian would then need different fork options.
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
  const ipcFd = firstFreeFd(descriptors)
  const stdio: (IOType | 'ipc' | number)[] = ['inherit', 'inherit', 'inherit', ...extraStdio(descriptors)]
  stdio[ipcFd] = 'ipc'
  return fork(fileURLToPath(new URL('guardian.js', import.meta.url)), [], {
    stdio,
    execArgv: [],
    // These two variables are meant for the command, which gets its environment from the `start` message.
    // Parsing the certificates would slow the guardian's start-up.
    env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
    // In the background, start the guardian in its own session, so that it survives a SIGKILL or SIGSTOP sent
    // to this process group. In the foreground, the guardian must stay in this session, because it hands the
    // terminal to the command.
    detached: !foreground,
  })
}
