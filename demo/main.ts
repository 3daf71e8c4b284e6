/** The entry point of `npm run demo`. */
import { constants } from 'node:os'
import { HELP, readArguments, UsageError, type DemoArguments } from './arguments.ts'
import { summarize } from './output.ts'
import { showCounter, showReentry, showTurns } from './scenes.ts'
import { NoServerError, openStore } from './store.ts'
import { showStory } from './story.ts'
import { createWorkers } from './workers.ts'

// The demo stops connecting soon after the warning of a slow connection, and its error gives the same cause.
for (const print of process.listeners('warning'))
  process.off('warning', print).on('warning', (warning: NodeJS.ErrnoException) => {
    if (warning.code !== 'HOLDFAST_SLOW_CONNECT') print(warning)
  })

const EXIT_CODES = { success: 0, failed: 1, usage: 64, noServer: 69, signalBase: 128 } as const

/** Aborts with the name of the signal that interrupted the demo. A closed stdout counts as SIGPIPE. */
const interruption = new AbortController()
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interruption.abort(name))
process.stdout.on('error', () => interruption.abort('SIGPIPE'))

/** Returns whether the lock worked in every scene. */
async function runDemo({ command, url, sqlite, workMs, increments }: DemoArguments): Promise<boolean> {
  await using store = await openStore(url, sqlite)
  console.log(`Holdfast ${store.description}`)
  if (command === 'story') return await showStory(store.config, interruption.signal)

  const workers = createWorkers(store.config, interruption.signal)
  try {
    await Promise.all(workers.map((worker) => worker.connect()))
    const tookTurns = await showTurns(workers, workMs)
    const lostNoUpdates = await showCounter(workers, increments)
    const reentered = await showReentry(workers)
    console.log('\nTo see how a plain SET NX lock fails, run: npm run demo -- story')
    return tookTurns && lostNoUpdates && reentered
  } finally {
    await Promise.all(workers.map((worker) => worker.stop()))
  }
}

async function main(): Promise<number> {
  const args = readArguments(process.argv.slice(2), process.env)
  if (args.command !== 'help') return (await runDemo(args)) ? EXIT_CODES.success : EXIT_CODES.failed
  console.log(HELP)
  return EXIT_CODES.success
}

/** Prints an error and returns its exit code. */
function reportError(error: unknown): number {
  // After a signal such as SIGINT, errors are side effects of shutting down, so do not print them.
  if (interruption.signal.aborted)
    return EXIT_CODES.signalBase + constants.signals[interruption.signal.reason as NodeJS.Signals]
  if (error instanceof UsageError) {
    console.error(`demo: ${error.message} (try --help)`)
    return EXIT_CODES.usage
  }
  console.error(`demo: ${summarize(error)}`)
  return error instanceof NoServerError ? EXIT_CODES.noServer : EXIT_CODES.failed
}

process.exitCode = await main().catch(reportError)
