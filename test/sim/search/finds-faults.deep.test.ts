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
  'attempt-repeated': 217,
  'request-unwritten': 4,
  'pause-unstored': 290,
  'ttl-shared': 151,
  'binding-kept': 125,
  'self-wait-presumed': 128,
  'self-wait-unseen': 209,
  'release-blind': 2,
  'release-mute': 2,
  'message-first': 2,
  'mutex-release-blind': 2,
  'deadline-unseen': 2,
  'spin-release-blind': 2,
  'queue-turned': 3,
  'fence-down': 23,
  'fence-unsealed': 23,
  'reader-unasked': 2,
  'permit-short': 2,
  'multi-part': 8,
  'semaphore-twice': 64,
  'no-second-look': 25,
  'reply-deadline': 56,
  'no-compensation': 12,
  'permits-of-the-dead': 23,
  'latch-twice': 141,
  'reservation-ignored': 3,
  'renew-blind': 215,
  'theft-ignored': 215,
  'tombstone-blind': 2_002,
  'quitter-stays': 3,
  'no-last-attempt': 149,
  'queue-unreserved': 16,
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
  const scenario = await findViolation(
    { ...mutant.focus, firstSeed, library: compileMutant(mutant) },
    mutant.check,
  )
  expect((await runScenario(scenario, servers)).findings).toEqual([])
})

test.for([
  { fault: 'calls a healthy server unavailable', check: 'unavailable', store: 'redis', firstSeed: 2_985 },
  {
    fault: 'lets writers that time out shut out readers',
    check: 'held back',
    store: 'memory',
    firstSeed: 36,
  },
] as const)('finds that 6cf754c3 $fault', TIMEOUT, async ({ check, store, firstSeed }) => {
  const library = libraryOf('6cf754c3')
  const { faults } = await findViolation({ store, object: 'readWriteLock', firstSeed, library }, check)
  expect(faults).toEqual([])
})
