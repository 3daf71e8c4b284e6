import { fork, type ChildProcess, type IOType } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { inheritedDescriptors } from './descriptors.js'
import { extraStdio, firstFreeFd } from './stdio.js'
import { isInForeground } from './terminal.js'

let preforkedGuardian: ChildProcess | undefined

/**
 * Starts the first guardian early, so that it boots while this process loads the library and acquires the
 * lock. An unused guardian exits with this process. Does nothing in the foreground of a terminal, because
 * Ctrl-Z and `bg` during the wait would change which kind of guardian is needed.
 */
export function preforkGuardian(): void {
  if (isInForeground()) return
  preforkedGuardian = forkGuardian(false)
  preforkedGuardian.unref()
  preforkedGuardian.channel?.unref()
}

/** Returns a guardian that has no command yet. Node buffers its messages until there is a listener. */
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
 * Forks a guardian without NODE_OPTIONS. Without Yarn's loader, the guardian cannot be read from a zip
 * archive, so package.json sets `preferUnplugged`.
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
    // A separate session protects the guardian from a KILL or STOP sent to our process group. A foreground
    // guardian cannot have one, because it must hand the terminal to the command.
    detached: !foreground,
  })
}
