/** Shows that the search can fail: it must find known faults, with no scenario written for them. */
import { afterAll, expect, test } from 'vitest'
import { Servers } from './deployments.js'
import type { Check } from './history.js'
import { libraryOf } from './library.js'
import { compileMutant, SIMULATED_MUTANTS } from './mutants.js'
import { runScenario } from './run.js'
import { search, type Search } from './search.js'

const MAX_SEEDS = 1_000
const TIMEOUT = { timeout: 900_000 }

/**
 * Where the search for a mutant starts, to save time: a seed that found it. If a change makes that seed miss
 * it, the search goes on. `npm run simulate -- --mutant NAME --from 1` gives a new number.
 */
const FIRST_SEEDS: Readonly<Record<string, number>> = {
  'release-blind': 4,
  'release-mute': 9,
  'message-first': 9,
  'no-second-look': 146,
  'mutex-release-blind': 4,
  'renew-blind': 19,
  'theft-ignored': 19,
  'handed-on-early': 9,
  'nested-unsent': 9,
  'reply-deadline': 343,
  'no-compensation': 23,
  'tombstone-blind': 157,
  'deadline-unseen': 13,
  'spin-release-blind': 2,
  'queue-turned': 2,
  'token-still': 2,
  'token-mortal': 2,
  'fence-down': 4,
  'fence-unsealed': 4,
  'reader-unasked': 9,
  'writer-unasked': 9,
  'reader-unrenewed': 2,
  'permit-short': 6,
  'permits-of-the-dead': 64,
  'multi-part': 9,
  'latch-twice': 346,
  'semaphore-twice': 3,
  'row-overwritten': 2,
  'reservation-ignored': 634,
}

const servers = new Servers()
afterAll(() => servers[Symbol.asyncDispose]())

async function findViolation(options: Search, wanted?: Check) {
  for await (const run of search(servers, options)) {
    if (run.history.findings.some(({ check }) => check === (wanted ?? check))) return run.scenario
    if (run.scenario.seed >= options.firstSeed + MAX_SEEDS) break
  }
  throw new Error(`${MAX_SEEDS} seeds found no violation`)
}

test.for(SIMULATED_MUTANTS)('finds the mutant in which $description', TIMEOUT, async (mutant) => {
  const firstSeed = FIRST_SEEDS[mutant.name] ?? 1
  const scenario = await findViolation({ ...mutant.focus, firstSeed, library: compileMutant(mutant) })
  expect((await runScenario(scenario, servers)).findings).toEqual([])
})

test.for([
  { fault: 'calls a healthy server unavailable', check: 'unavailable', store: 'redis', firstSeed: 366 },
  {
    fault: 'lets writers that time out shut out readers',
    check: 'held back',
    store: 'memory',
    firstSeed: 33,
  },
] as const)('finds that 6cf754c3 $fault', TIMEOUT, async ({ check, store, firstSeed }) => {
  const library = libraryOf('6cf754c3')
  const { faults } = await findViolation({ store, object: 'readWriteLock', firstSeed, library }, check)
  expect(faults).toEqual([])
})
