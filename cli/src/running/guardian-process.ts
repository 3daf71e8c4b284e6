import { fork, type ChildProcess, type IOType } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { inheritedDescriptors } from './descriptors.js'
import { extraStdio, firstFreeFd } from './stdio.js'
import { isInForeground } from './terminal.js'

let preforked: ChildProcess | undefined

/**
 * Starts the first guardian early, so that it boots while this process loads the library and acquires the lock. If it
 * is never used, it exits with this process. Not done in the foreground of a terminal, where Ctrl-Z and `bg` during
 * the wait change what kind of guardian is needed.
 */
export function preforkGuardian(): void {
  if (isInForeground()) return
  preforked = forkGuardian(false)
  preforked.unref()
  preforked.channel?.unref()
}

/** Returns a guardian that has no command yet. Node buffers its messages until there is a listener. */
export function takeGuardian(foreground: boolean): ChildProcess {
  const guardian = preforked
  preforked = undefined
  if (guardian?.connected !== true) return forkGuardian(foreground)
  if (foreground) {
    guardian.disconnect()
    return forkGuardian(true)
  }
  guardian.ref()
  guardian.channel?.ref()
  return guardian
}

/** Forks a guardian without NODE_OPTIONS. It then cannot read Yarn's zip archives, so package.json sets `preferUnplugged`. */
function forkGuardian(foreground: boolean): ChildProcess {
  const descriptors = inheritedDescriptors()
  const channel = firstFreeFd(descriptors)
  const stdio: (IOType | 'ipc' | number)[] = ['inherit', 'inherit', 'inherit', ...extraStdio(descriptors)]
  stdio[channel] = 'ipc'
  return fork(fileURLToPath(new URL('guardian.js', import.meta.url)), [], {
    stdio,
    execArgv: [],
    // Both are meant for the command, whose environment is in the `start` message. Parsing certificates would slow start-up.
    env: { ...process.env, NODE_OPTIONS: undefined, NODE_EXTRA_CA_CERTS: undefined },
    // Its own session protects it from a KILL or STOP to our process group, but has no terminal to hand over.
    detached: !foreground,
  })
}
