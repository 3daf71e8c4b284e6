#!/usr/bin/env node
import './process-setup.js'
import { CommanderError, InvalidArgumentError } from 'commander'
import { checkSeparator } from './definitions/command-arguments.js'
import { CODES, Exit } from './exit.js'
import { say } from './output/print.js'
import { program } from './program.js'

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

main().catch((error: unknown) => {
  process.exitCode = codeOf(error)
  if (error instanceof Exit && error.interrupted) {
    process.removeAllListeners('SIGINT')
    process.kill(process.pid, 'SIGINT')
  }
})
