/** Runs the default mix of the search in a form whose coverage vitest can measure: see test/sim/README.md. */
import { expect, test } from 'vitest'
import { Servers } from './deployments.ts'
import { importLibrary } from './library.ts'
import { search } from './search.ts'

const FIRST_SEED = 20_000
const SEED_COUNT = 150

test(`${SEED_COUNT} seeds of the default mix violate no check`, { timeout: 1_800_000 }, async () => {
  await using servers = new Servers()
  const library = await importLibrary()
  for await (const { scenario, history } of search(servers, { firstSeed: FIRST_SEED, library })) {
    expect.soft(history.findings, `seed ${scenario.seed}`).toEqual([])
    if (scenario.seed === FIRST_SEED + SEED_COUNT - 1) break
  }
})
