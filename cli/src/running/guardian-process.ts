import { fork, type ChildProcess } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { inheritedDescriptors } from './descriptors.ts'
import { stdioWithIpc } from './stdio.ts'
import { isInForeground } from './terminal.ts'

let preforkedGuardian: ChildProcess | undefined

/**
 * Starts the guardian, the child process that will run the command, so that it boots while this process
 * acquires the lock. If the guardian is never used, it exits with this process.
 *
 * Does nothing if holdfast runs in the foreground of a terminal. The guardian's fork options differ between
 * foreground and background, and the user may still move holdfast to the background during the wait.
 */
export function preforkGuardian(): void {
  if (isInForeground()) return
  preforkedGuardian = forkGuardian(false)
  preforkedGuardian.unref()
  preforkedGuardian.channel?.unref()
  // One that hangs at start-up would not notice the exit, and would keep the caller's pipes open.
  process.once('exit', () => preforkedGuardian?.kill('SIGKILL'))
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
 * Forks the guardian, the child process that runs the wrapped command.
 *
 * The guardian does not inherit NODE_OPTIONS, which Yarn Plug'n'Play uses to load code from zip archives.
 * package.json therefore sets `preferUnplugged`, which makes Yarn extract this package to disk.
 */
function forkGuardian(foreground: boolean): ChildProcess {
  return fork(fileURLToPath(new URL('guardian.js', import.meta.url)), [], {
    stdio: stdioWithIpc('inherit', inheritedDescriptors()),
    execArgv: [],
    // Unset NODE_OPTIONS and NODE_EXTRA_CA_CERTS for the guardian process. It needs neither, and parsing the
    // certificates would slow its start-up. The wrapped command still receives both variables, because its
    // environment is sent separately in the `start` message.
    env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
    // In the background, start the guardian in its own session, so that it survives a SIGKILL or SIGSTOP sent
    // to this process group. In the foreground, the guardian must stay in this session, because it hands the
    // terminal to the command.
    detached: !foreground,
  })
}
