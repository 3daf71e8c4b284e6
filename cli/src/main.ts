#!/usr/bin/env node
import './process-setup.ts'
import { CommanderError, InvalidArgumentError } from 'commander'
import { checkSeparator } from './definitions/command-arguments.ts'
import { EXIT_CODES, Exit } from './exit.ts'
import { log } from './output/print.ts'
import { withoutPasswords } from './output/text.ts'
import { createProgram } from './program.ts'

/** How long to wait after the work is done for connections to close and for child processes to exit. */
const EXIT_TIMEOUT_MS = 500

/** Reports an error and returns its exit code. */
function reportError(error: unknown): number {
  if (error instanceof Exit) {
    // Other messages show a lock's name whole, even if it resembles a login, as `lock:ann@example.com` does.
    if (error.message !== '')
      log(error.code === EXIT_CODES.usage ? withoutPasswords(error.message) : error.message)
    return error.code
  }
  if (error instanceof InvalidArgumentError) {
    log(withoutPasswords(error.message))
    return EXIT_CODES.usage
  }
  // Commander has already printed its message.
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : EXIT_CODES.usage
  // Handle unexpected errors here, because Node's default exit code of 1 would mean that the lock is busy.
  log(error instanceof Error ? String(error.stack) : String(error))
  return EXIT_CODES.internal
}

async function main(): Promise<void> {
  const holdfast = createProgram()
  checkSeparator(holdfast, process.argv.slice(2))
  await holdfast.parseAsync()
}

process.on('uncaughtException', (error) => process.exit(reportError(error)))

void main()
  .catch((error: unknown) => {
    process.exitCode = reportError(error)
    if (error instanceof Exit && error.interrupted) {
      process.removeAllListeners('SIGINT')
      process.kill(process.pid, 'SIGINT')
    }
  })
  // Force the exit, because a module preloaded through NODE_OPTIONS may keep the event loop alive. No output
  // is lost, since all writes are blocking.
  .then(() => setTimeout(() => process.exit(), EXIT_TIMEOUT_MS).unref())
