/** Runs the scenarios of consecutive seeds. */
import type { Servers } from './deployments.ts'
import { generateScenario } from './generate.ts'
import type { History } from './history.ts'
import type { LoadLibrary } from './library.ts'
import { runScenario } from './run.ts'
import type { Focus, Scenario } from './scenario.ts'

export interface Search extends Focus {
  readonly firstSeed: number
  /** Defaults to today's sources. */
  readonly library?: LoadLibrary | undefined
}

/** Yields one run after another, for as long as the caller asks. */
export async function* search(
  servers: Servers,
  { firstSeed, library, ...focus }: Search,
): AsyncGenerator<{ scenario: Scenario; history: History }, never> {
  for (let seed = firstSeed; ; seed++) {
    const scenario = generateScenario(seed, focus)
    yield { scenario, history: await runScenario(scenario, servers, library) }
  }
}
