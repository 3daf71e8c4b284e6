// The tests that judge a mutant. None runs on real time, so a failure is the mutant's doing.
import { resolve } from 'node:path'
import { defineConfig } from 'vitest/config'
import { BaseSequencer } from 'vitest/node'

/** A mutant's run ends at the first failure, so the cheapest tests go first. */
const FOLDERS = ['/unit/jobs/', '/unit/lease/', '/unit/', '/contract/', '/']
const rankOf = ({ moduleId }) => FOLDERS.findIndex((folder) => moduleId.includes(folder))

class CheapestFirst extends BaseSequencer {
  async sort(files) {
    return files.toSorted((a, b) => rankOf(a) - rankOf(b) || a.moduleId.localeCompare(b.moduleId))
  }
}

const DEFAULT_TESTS = {
  include: [
    'test/unit/{jobs,lease,locks,synchronizers}/**/*.test.ts',
    'test/unit/{diagnostics,errors,holdfast}-*.test.ts',
    'test/contract/memory.test.ts',
    'test/faults/**/*.test.ts',
    'test/sim/fairness/waitlist.test.ts',
  ],
  exclude: [
    '**/*.deep.test.ts',
    '**/*-{bundled,large,large-lists}.test.ts',
    'test/unit/**/*.full.test.ts',
    'test/faults/{failover/*,limits/*,client/process.*}',
  ],
}
const chosenTests = process.env.HOLDFAST_MUTATION_TESTS?.split('\n')

export default defineConfig({
  resolve: { alias: { 'holdfast/otel': resolve('src/otel/index.ts'), holdfast: resolve('src/index.ts') } },
  test: {
    ...(chosenTests === undefined ? DEFAULT_TESTS : { include: chosenTests }),
    isolate: false,
    sequence: { sequencer: CheapestFirst },
    silent: true,
    execArgv: ['--no-warnings'],
    testTimeout: 30_000,
    experimental: { fsModuleCache: true },
    setupFiles: [
      'test/support/seed.ts',
      'test/support/restore-mocks.ts',
      'test/support/disable-storages.ts',
      'tools/mutate/setup.mjs',
    ],
  },
})
