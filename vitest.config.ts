import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { currentSources } from './test/compat/releases/current-sources.js'
import { BINDINGS } from './test/contract/bindings.js'
import { writeBindings } from './tools/test/write-bindings.mjs'

writeBindings(fileURLToPath(new URL('.', import.meta.url)), BINDINGS)

/** Matches a folder of test/ and its counterpart among the files that `writeBindings` generates. */
const withBindings = (pattern: string): string[] => [pattern, `.cache/${pattern}`]

/** Other releases of the clients than those installed here, by the names under which tests import them: see tools/test/clients.mjs. */
const clients = JSON.parse(process.env['HOLDFAST_CLIENTS'] ?? '{}') as Record<string, string>
const sources = {
  alias: {
    'holdfast/otel': fileURLToPath(new URL('src/otel/index.ts', import.meta.url)),
    holdfast: fileURLToPath(new URL('src/index.ts', import.meta.url)),
    ...clients,
  },
}

/** The projects that need a server other than Redis, with the folder of each. */
const serverProjects = {
  postgres: 'test/stores/sql/postgres',
  mysql: 'test/stores/sql/mysql',
  mariadb: 'test/stores/sql/mariadb',
  pgbouncer: 'test/stores/sql/pgbouncer',
  zookeeper: 'test/stores/zookeeper',
}

/** In the quick run a file of this name waits for the full one: see CONTRIBUTING.md. */
const later = process.env['HOLDFAST_TESTS'] === 'quick' ? ['**/*.full.test.ts'] : []

/** Vitest starts large files first. The contract file of each SQL server is tiny, but runs longest by far. */
class ContractsFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number =>
      /\/sql\/\w+\/contract\./.test(moduleId) ? 0 : 1
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

export default defineConfig({
  test: {
    pool: 'forks',
    // A process loads the sources once for all of its files, which takes longer than most tests.
    isolate: false,
    // More than there are cores: most of the time they wait for servers and for time to pass.
    maxWorkers: 4,
    sequence: { sequencer: ContractsFirst },
    // What is printed by a test that fails belongs to its story; all else hides how far the run is.
    silent: 'passed-only',
    execArgv: ['--no-warnings'],
    testTimeout: 30_000,
    hookTimeout: 30_000,
    // A test that fails now and then is a bug report.
    retry: 0,
    allowOnly: false,
    setupFiles: ['test/support/seed.ts', 'test/support/afterwards.ts'],
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      reporter: ['text-summary', 'html', 'json'],
      reportOnFailure: true,
    },
    projects: [
      {
        extends: true,
        resolve: sources,
        test: {
          name: 'holdfast',
          include: withBindings('test/**/*.test.ts'),
          exclude: [
            'test/e2e/{package,cli}/**',
            'test/compat/{redisson,releases}/**',
            'test/stores/redis/native/**',
            ...Object.values(serverProjects).flatMap((folder) => withBindings(`${folder}/**`)),
            ...later,
          ],
        },
      },
      // Real ones, where they can be had. The first start of each takes some seconds.
      ...Object.entries(serverProjects).map(([name, folder]) => ({
        extends: true as const,
        test: {
          name,
          include: withBindings(`${folder}/**/*.test.ts`),
          testTimeout: 60_000,
          hookTimeout: 120_000,
        },
      })),
      // A server that has commands of its own for what scripts do, where one can be had.
      {
        extends: true,
        test: {
          name: 'native',
          include: ['test/stores/redis/native/**/*.test.ts', 'test/properties/model-and-lua.test.ts'],
        },
      },
      // Redisson itself, where Java and Maven are there.
      {
        extends: true,
        test: {
          name: 'interop',
          include: ['test/compat/redisson/**/*.test.ts'],
          testTimeout: 60_000,
          maxConcurrency: 8,
        },
      },
      // An earlier release, where the history goes back so far.
      {
        extends: true,
        resolve: sources,
        plugins: [currentSources()],
        test: {
          name: 'releases',
          include: ['test/compat/releases/**/*.test.ts'],
          globalSetup: 'test/e2e/package/build.ts',
          testTimeout: 120_000,
        },
      },
      // The built program, in processes of its own.
      {
        extends: true,
        resolve: sources,
        test: {
          name: 'cli',
          include: ['test/e2e/cli/**/*.test.ts'],
          exclude: later,
          globalSetup: 'test/e2e/package/build.ts',
          testTimeout: 60_000,
        },
      },
      // Takes `holdfast` from the packed tarball.
      {
        extends: true,
        test: {
          name: 'package',
          include: ['test/e2e/package/**/*.test.ts'],
          exclude: later,
          globalSetup: 'test/e2e/package/build.ts',
          testTimeout: 180_000,
        },
      },
    ],
  },
})
