/** Runs fixed seeds of the search. `npm run simulate -- --store STORE --seed N` prints the timeline of one. */
import { afterAll, expect, test } from 'vitest'
import { REAL_TIMEOUT_MS } from '../each-test.js'
import { Servers } from './deployments.js'
import { generateScenario } from './generate.js'
import { runScenario } from './run.js'
import type { StoreName } from './scenario.js'

const SEED_COUNTS = { memory: 30, redis: 40, postgres: 12, sqlite: 12 }
const FLEET_SEED_COUNTS = { memory: 0, redis: 8, postgres: 3, sqlite: 0 }
const QUICK_SEEDS = 10
/** One seed in this many runs twice. */
const REPLAY_EVERY = 4

/** Declares the seeds that the integration run takes, or the others. That run needs no earlier release. */
export function declareSeeds(store: StoreName, run: 'quick' | 'full'): void {
  const isQuick = (seed: number) =>
    (store === 'memory' || store === 'redis') &&
    seed <= QUICK_SEEDS &&
    generateScenario(seed, { store }).processes.every(({ version }) => version === undefined)
  const seeds = Array.from({ length: SEED_COUNTS[store] }, (_, i) => i + 1).filter(
    (seed) => isQuick(seed) === (run === 'quick'),
  )
  const fleetSeeds = Array.from({ length: run === 'full' ? FLEET_SEED_COUNTS[store] : 0 }, (_, i) => i + 1)
  const servers = new Servers()
  afterAll(() => servers[Symbol.asyncDispose]())
  const checkSeed = async (seed: number, fleet: boolean) => {
    const runSeed = () => runScenario(generateScenario(seed, { store, fleet }), servers)
    const history = await runSeed()
    expect(history.calls.length).toBeGreaterThan(0)
    expect(history.findings).toEqual([])
    if (seed % REPLAY_EVERY === 0) expect((await runSeed()).timeline).toEqual(history.timeline)
  }

  const options = { timeout: REAL_TIMEOUT_MS }
  test.for(seeds)(`seed %i on ${store} violates no check`, options, (seed) => checkSeed(seed, false))
  test.for(fleetSeeds)(`fleet %i on ${store} violates no check`, options, (seed) => checkSeed(seed, true))
}
