import { spawn, type ChildProcessByStdio } from 'node:child_process'
import type { Writable } from 'node:stream'
import { FORWARDED_SIGNALS } from './protocol.js'

/**
 * The shell reads process groups from stdin, keeping only the latest line. When the guardian dies, stdin ends
 * and the shell kills those groups.
 */
const SCRIPT = 'while read -r line; do groups=$line; done; [ -n "$groups" ] && kill -s KILL -- $groups'

/**
 * A shell in its own session that kills the command's process group if the guardian dies. On a terminal the guardian
 * has to stay in the supervisor's process group, so one KILL can hit both.
 */
export class KillSwitch {
  readonly #onSignal: (signal: NodeJS.Signals) => void
  #groups: readonly number[] = []
  #shell = this.#start()

  /**
   * @param onSignal Called when one of `FORWARDED_SIGNALS` has killed the shell. A new shell is started in
   * its place.
   */
  constructor(onSignal: (signal: NodeJS.Signals) => void) {
    this.#onSignal = onSignal
  }

  /** Sets the process groups to kill. */
  arm(groups: readonly number[]): void {
    this.#groups = groups
    this.#shell.stdin.write(`${groups.map((group) => -group).join(' ')}\n`)
  }

  /** Ends the shell without killing anything. */
  close(): void {
    this.arm([])
    this.#shell.stdin.end()
    this.#shell.removeAllListeners('exit')
  }

  #start(): ChildProcessByStdio<Writable, null, null> {
    const shell = spawn('/bin/sh', ['-c', SCRIPT], {
      stdio: ['pipe', 'ignore', 'ignore'],
      env: {},
      detached: true,
    })
    // Ignore spawn errors, which occur in container images that have no shell. Without the shell, the command
    // is still ended as long as either the guardian or the supervisor survives.
    shell.on('error', () => undefined).stdin.on('error', () => undefined)
    shell.once('exit', (_code, signal) => {
      if (signal === null || !FORWARDED_SIGNALS.includes(signal)) return
      this.#shell = this.#start()
      this.arm(this.#groups)
      this.#onSignal(signal)
    })
    return shell
  }
}
