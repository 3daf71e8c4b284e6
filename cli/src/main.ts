#!/usr/bin/env node
import './process-setup.js'
import { CommanderError, InvalidArgumentError } from 'commander'
import { checkSeparator } from './definitions/command-arguments.js'
import { CODES, Exit } from './exit.js'
import { say } from './output/print.js'
import { program } from './program.js'

/** The time for the guardian to exit and for connections to close, once the work is done. */
const EXIT_WITHIN_MS = 500

/** Reports an error and returns its exit code. */
function codeOf(error: unknown): number {
  if (error instanceof Exit) {
    if (error.message !== '') say(error.message)
    return error.code
  }
  if (error instanceof InvalidArgumentError) {
    say(error.message)
    return CODES.usage
  }
  // Commander has already printed its message.
  if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : CODES.usage
  // Node would exit with 1, which means that the lock is busy.
  say(error instanceof Error ? String(error.stack) : String(error))
  return CODES.internal
}

async function main(): Promise<void> {
  const holdfast = program()
  checkSeparator(holdfast, process.argv.slice(2))
  await holdfast.parseAsync()
}

process.on('uncaughtException', (error) => process.exit(codeOf(error)))

void main()
  .catch((error: unknown) => {
    process.exitCode = codeOf(error)
    if (error instanceof Exit && error.interrupted) {
      process.removeAllListeners('SIGINT')
      process.kill(process.pid, 'SIGINT')
    }
  })
  // A preload from NODE_OPTIONS may keep the event loop alive. No output is lost, because all writes are blocking.
  .then(() => setTimeout(() => process.exit(), EXIT_WITHIN_MS).unref())
