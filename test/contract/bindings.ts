/**
 * Which shared suite runs on which client or server, and in which run: the integration tests, the full run or the deep run.
 *
 * Each entry becomes the test file `.cache/test/stores/STORE/TARGET/SUITE[.full|.deep].test.ts`, so entries run in parallel
 * and are selected like any other file: `npm test -- postgres/rows`. `test/stores/STORE/bind.ts` maps the names to code.
 *
 * vitest.config.ts loads this file, so it must not import any suite.
 */
import { inMatrixRun } from '../support/matrix.ts'
import { TOPOLOGY_NAMES } from './plan.ts'

const DATABASES = ['postgres', 'mysql', 'mariadb'] as const
/** MySQL shares MariaDB's dialect and is slower to start, so it repeats these suites in the deep run. */
const MYSQL_IN_DEEP_RUN = { full: ['postgres', 'mariadb'], deep: ['mysql'] } as const

export const BINDINGS = {
  redis: {
    // plan.ts chooses the objects and clients for each topology and run.
    contract: { integration: TOPOLOGY_NAMES, full: TOPOLOGY_NAMES, deep: TOPOLOGY_NAMES },
    'red-lock-contract': { integration: ['independent'], full: ['independent'] },
    adapter: { full: ['ioredis6', 'node-redis6', 'glide'], deep: ['ioredis5', 'node-redis5'] },
    'moving-slot': {
      full: ['ioredis6', 'node-redis6'],
      deep: ['glide', ...inMatrixRun('ioredis5', 'node-redis5')],
    },
    // The integration tests cover waiters for a plain lock, the full run all other waiters.
    starvation: { integration: ['ioredis6'], full: ['ioredis6'] },
    'slow-replies': { full: ['ioredis6'], deep: ['ioredis6'] },
  },
  sql: {
    contract: { full: DATABASES, deep: ['mysql', 'mariadb'] },
    brief: { full: ['mariadb'] },
    'each-client': { deep: inMatrixRun('postgres', 'mariadb') },
    starvation: { deep: ['postgres', 'mariadb', ...inMatrixRun('mysql')] },
    standby: { full: ['postgres', 'mariadb'] },
    batches: MYSQL_IN_DEEP_RUN,
    table: MYSQL_IN_DEEP_RUN,
    costs: { full: ['postgres', 'mariadb'] },
    histories: { full: ['postgres'], deep: ['mariadb'] },
    demo: { deep: ['postgres', ...inMatrixRun('mariadb')] },
    // Faults.
    races: { full: DATABASES },
    exclusion: MYSQL_IN_DEEP_RUN,
    'faulty-server': MYSQL_IN_DEEP_RUN,
    links: MYSQL_IN_DEEP_RUN,
    settings: MYSQL_IN_DEEP_RUN,
    rows: { full: ['postgres', 'mariadb'] },
    silence: { full: ['postgres', 'mariadb'] },
    'slow-replies': { full: ['postgres', 'mariadb'], deep: ['postgres', 'mysql'] },
    innodb: { full: ['mariadb'], deep: ['mysql'] },
    // PostgreSQL runs these from files in test/stores/sql/postgres, which add tests of their own.
    confirm: { full: ['mariadb'], deep: ['mysql'] },
    'sql-guard': { full: ['mariadb'], deep: ['mysql'] },
    server: { deep: ['mysql', 'mariadb'] },
  },
  zookeeper: {
    // The versions divide the objects between them.
    contract: { full: ['3.8', '3.9', '3.10'] },
    // The default is 3.8, or the installation that HOLDFAST_ZOOKEEPER names.
    starvation: { deep: ['default'] },
    standby: { full: ['default'] },
    'slow-replies': { full: ['default'], deep: ['default'] },
  },
} as const

/** The test run that an entry belongs to. */
export type Run = 'integration' | 'full' | 'deep'

type Table = typeof BINDINGS
type TargetsOf<Row> = Extract<Row[keyof Row], readonly string[]>[number]

/** For each suite of a store, a function that declares its tests for any target that the table lists. */
export type Binders<Store extends keyof Table> = {
  readonly [Suite in keyof Table[Store]]: (
    target: TargetsOf<Table[Store][Suite]>,
    run: Run,
  ) => void | Promise<void>
}
