/**
 * The entry point of the command's parent process, where no shell can do that job. It leads the process group, so
 * that the command does not: in a group leader, `exec setsid job` forks and exits, and the job runs without the lock.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { waitForExitCode } from '../exit.ts'
import { FORWARDED_SIGNALS, type CommandSpec, type LeaderMessage } from './protocol.ts'
import { extraStdio } from './stdio.ts'

/** Ignores errors, because the supervisor deals with the guardian's death. */
function notifyGuardian(message: LeaderMessage): void {
  process.send?.(message, undefined, undefined, () => undefined)
}

async function run({ file, args, env, descriptors }: CommandSpec): Promise<void> {
  try {
    const command = spawn(file, args, { stdio: [0, 1, 2, ...extraStdio(descriptors)], env })
    await once(command, 'spawn')
    notifyGuardian({ type: 'started', pid: Number(command.pid) })
    notifyGuardian({ type: 'ended', code: await waitForExitCode(command) })
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    notifyGuardian({ type: 'unstartable', code, message })
  }
}

// This process must survive a signal to its group, to report the command's exit code.
for (const signal of FORWARDED_SIGNALS) process.on(signal, () => undefined)
process.once('message', (spec: CommandSpec) => void run(spec))
