import { spawn } from 'node:child_process'

/** Reads the group, then waits for a second line. End of input without that line means that the guardian has died. */
const SCRIPT = 'read -r group && [ -n "$group" ] && ! read -r _ && kill -s KILL -- "-$group"'

/**
 * A shell in its own session that kills the command's process group if the guardian dies. On a terminal the guardian
 * has to stay in the supervisor's process group, so one KILL can hit both.
 */
export class KillSwitch {
  readonly #input = spawn('/bin/sh', ['-c', SCRIPT], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: {},
    detached: true,
  })
    // An image without a shell still has the guardian and the supervisor, each of which covers the other's death.
    .on('error', () => undefined)
    .stdin.on('error', () => undefined)

  /** Sets the group to kill. */
  arm(group: number): void {
    this.#input.write(`${String(group)}\n`)
  }

  /** Ends the shell without killing anything. */
  disarm(): void {
    this.#input.end('\n')
  }
}
