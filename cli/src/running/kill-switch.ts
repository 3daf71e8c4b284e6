import { spawn, type ChildProcessByStdio } from 'node:child_process'
import type { Writable } from 'node:stream'
import { FORWARDED_SIGNALS } from './protocol.ts'

/**
 * The script of the helper shell. It reads lines of process group ids from stdin and remembers the latest
 * line. When the parent process dies, stdin closes, and the shell kills the groups on that line.
 */
const SCRIPT = 'while read -r line; do groups=$line; done; [ -n "$groups" ] && kill -s KILL -- $groups'

/**
 * A helper shell that kills the command's process group if the guardian (the command's parent Node process)
 * dies. On a terminal, the guardian shares a process group with the main holdfast process, so a single
 * SIGKILL can kill both. The helper shell runs in its own session and therefore survives that signal.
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

  /** Sets the process groups that the helper shell will kill if this process dies. */
  arm(groups: readonly number[]): void {
    this.#groups = groups
    this.#shell.stdin.write(`${groups.map((group) => -group).join(' ')}\n`)
  }

  /** Stops the helper shell without killing the command's process groups. */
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
    // Ignore spawn errors, which occur in container images that have no shell. This shell is only a fallback
    // for when both of holdfast's Node processes are killed at once.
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
