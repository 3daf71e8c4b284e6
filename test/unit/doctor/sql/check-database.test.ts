/**
 * Evaluates database facts without a server, for conditions that are hard or slow to reproduce on a real one.
 */
import { describe, expect, it, test } from 'vitest'
import type { Finding, FindingCode, FindingSeverity } from 'holdfast'
import { checkDatabase, type DatabaseCheckOptions } from '../../../../src/doctor/sql/check-database.ts'
import { toMemberFacts, checkMembers } from '../../../../src/doctor/check-members.ts'
import { MYSQL_FACT_QUERIES } from '../../../../src/stores/sql/doctor/mysql-facts.ts'
import type { DatabaseFacts, TableFacts, TableStorage } from '../../../../src/engine/facts.ts'

/** The facts in which a test differs from a healthy database. */
interface FactOverrides extends Partial<Omit<DatabaseFacts, 'settings' | 'table'>> {
  readonly settings?: Readonly<Record<string, string>>
  readonly table?: Partial<TableFacts>
  readonly storage?: Partial<TableStorage>
}

/** The settings of PostgreSQL with a synchronous replica. */
const POSTGRES = {
  pg_is_in_recovery: 'false',
  default_transaction_read_only: 'off',
  fsync: 'on',
  synchronous_standby_names: '*',
}
/** The settings of MySQL with a semi-synchronous replica. */
const MYSQL = {
  read_only: 'OFF',
  innodb_flush_log_at_trx_commit: '1',
  log_bin: 'ON',
  sync_binlog: '1',
  rpl_semi_sync_source_status: 'ON',
  rpl_semi_sync_source_clients: '1',
  rpl_semi_sync_source_timeout: '3600000',
}

function factsOf({ settings = {}, table = {}, storage = {}, ...others }: FactOverrides = {}): DatabaseFacts {
  const { dialect = 'postgres' } = others
  const defaults = dialect === 'postgres' ? POSTGRES : MYSQL
  const kind = dialect === 'postgres' ? 'logged' : 'InnoDB'
  return {
    address: 'db:1',
    dialect,
    product: 'A database 1.0',
    database: 'app',
    user: 'me',
    identity: { value: { server: 'a1', data: 'a' } },
    clock: { value: { offsetMs: 3, uncertaintyMs: 1 } },
    settings: { value: new Map(Object.entries({ ...defaults, ...settings })) },
    replicaOf: { value: '' },
    replicas: { value: { count: 1, synchronous: 1 } },
    table: {
      value: {
        name: 'public.holdfast_locks',
        quotedName: '"public"."holdfast_locks"',
        createStatement: 'CREATE TABLE …',
        state: 'exists',
        missingPrivileges: [],
        sameNameTables: [],
        skippedHooks: [],
        unusableReason: '',
        storage: {
          value: { kind, bytes: 16_384, rows: 3, requiredColumns: ['id'], rowSecurity: false, ...storage },
        },
        ...table,
      },
    },
    oldestTransactionMs: { value: 0 },
    notificationReceived: { value: true },
    separateSubscriber: false,
    ...others,
  }
}

const DEFAULT_OPTIONS = { clockToleranceMs: 1_000, subscriberOff: false }

/** Returns all findings except the one that only names the table. */
function findingsFor(overrides?: FactOverrides, options?: Partial<DatabaseCheckOptions>): readonly Finding[] {
  const findings = checkDatabase(factsOf(overrides), { ...DEFAULT_OPTIONS, ...options })
  return findings.filter(({ code }) => code !== 'database-table')
}

test('the doctor reports nothing for a healthy database', () => {
  expect(findingsFor()).toEqual([])
  expect(findingsFor({ dialect: 'mysql' })).toEqual([])
})

const mysql = { dialect: 'mysql' } as const
const galera = { wsrep_on: 'ON', wsrep_cluster_size: '3', innodb_flush_log_at_trx_commit: '1' }
const group = { group_replication_group_name: 'g', group_replication_single_primary_mode: 'OFF' }
const hiddenReplica = { value: { count: 1, synchronous: undefined } }
const HOUR_MS = 3_600_000

/** Each case differs from a healthy database in one way, and must cause exactly this finding. */
const PROBLEMS: readonly (readonly [FindingCode, FindingSeverity, FactOverrides, RegExp])[] = [
  [
    'clock-offset',
    'warning',
    { clock: { value: { offsetMs: 2_000, uncertaintyMs: 10 } } },
    /2000 ms ahead of/,
  ],
  [
    'clock-offset',
    'warning',
    { clock: { value: { offsetMs: -2_000, uncertaintyMs: 10 } } },
    /2000 ms behind/,
  ],
  ['old-transaction', 'note', { oldestTransactionMs: { value: 3 * HOUR_MS } }, /for 180 minutes/],
  ['table-grown', 'note', { storage: { bytes: 2 ** 28 } }, /256\.0 MB for about 3 rows/],
  ['table-grown', 'note', { ...mysql, storage: { bytes: 2 ** 28 } }, /256\.0 MB/],
  [
    'replication-async',
    'warning',
    { settings: { synchronous_standby_names: '' } },
    /one replica, and synchronous_standby_names is empty/,
  ],
  [
    'replication-async',
    'warning',
    { settings: { synchronous_standby_names: '' }, replicas: { value: { count: 2, synchronous: 0 } } },
    /There are 2 replicas, and/,
  ],
  [
    'table-ambiguous',
    'warning',
    { table: { sameNameTables: Array.from({ length: 12 }, (_, i) => `tenant${i}.holdfast_locks`) } },
    /tenant9\.holdfast_locks and 2 more\.$/,
  ],
  [
    'replication-unmet',
    'error',
    { settings: { synchronous_standby_names: 'ANY 2 (a, b, c)' } },
    /ANY 2 \(a, b, c\), so 2 of the replicas must confirm each commit, but 1 /,
  ],
  ['not-told', 'note', { replicas: hiddenReplica }, /whether its replicas are synchronous/],
  [
    'replication-async',
    'warning',
    { ...mysql, settings: { rpl_semi_sync_source_status: 'OFF' } },
    /semi-sync/,
  ],
  [
    'replication-fallback',
    'note',
    { ...mysql, settings: { rpl_semi_sync_source_timeout: '10000' } },
    /after 10 s/,
  ],
  [
    'replication-fallback',
    'note',
    { ...mysql, settings: { rpl_semi_sync_source_wait_no_replica: 'OFF' } },
    /as soon as no replica is connected/,
  ],
  ['commit-not-durable', 'warning', { ...mysql, settings: { sync_binlog: '0' } }, /sync_binlog is 0/],
  [
    'login-cached',
    'warning',
    { ...mysql, needsCachedLogin: { value: true } },
    /while the server remembers it/,
  ],
  ['not-told', 'note', { ...mysql, needsCachedLogin: { why: 'denied' } }, /how the user logs in \(denied\)/],
  ['multi-primary', 'note', { ...mysql, settings: galera }, /Galera cluster of 3/],
  ['multi-primary', 'note', { ...mysql, settings: group }, /Group Replication/],
  [
    'not-primary',
    'error',
    { ...mysql, settings: { read_only: 'ON' }, replicaOf: { value: 'other:3306' } },
    /replica \(of other:3306\), and read_only is on/,
  ],
  [
    'not-told',
    'note',
    { clock: { why: 'late' }, replicas: { why: 'denied.' } },
    /replicas \(denied\); its clock \(late\)/,
  ],
]

describe.each(PROBLEMS)('the database finding %s (%s)', (code, severity, overrides, what) => {
  it('is the only finding for a database with that problem', () => {
    const findings = findingsFor(overrides)
    expect(findings.map((finding) => [finding.code, finding.severity])).toEqual([[code, severity]])
    expect(findings[0]?.what).toMatch(what)
    expect(findings[0]?.subject).toBe('db:1')
  })
})

test('the doctor does not warn about a database setting when the rest of the configuration makes it harmless', () => {
  // Neon's commits wait for its storage servers.
  expect(findingsFor({ settings: { fsync: 'off', synchronous_standby_names: 'walproposer' } })).toEqual([])
  // Without a binary log, sync_binlog has no effect.
  expect(findingsFor({ ...mysql, settings: { log_bin: 'OFF', sync_binlog: '0' } })).toEqual([])
  // The other Galera nodes keep the commits that one node loses in a crash.
  const unflushed = findingsFor({ ...mysql, settings: { ...galera, innodb_flush_log_at_trx_commit: '0' } })
  expect(unflushed.map(({ severity }) => severity)).toEqual(['note', 'note'])
  expect(findingsFor({ storage: { bytes: 2 ** 28, rows: 1_000_000 } })).toEqual([])
  expect(findingsFor({ clock: { value: { offsetMs: 1_400, uncertaintyMs: 500 } } })).toEqual([])
})

test("the doctor reports when the databases of a red lock's members share a server, their data or a host", () => {
  const member = (overrides: FactOverrides) => toMemberFacts({ database: factsOf(overrides) })
  const codes = (...members: FactOverrides[]) => checkMembers(members.map(member)).map(({ code }) => code)
  const [one, two, three] = ['one', 'two', 'three'].map((host) => ({
    address: `mysql://${host}:3306/app`,
    identity: { value: { server: host, data: '' } },
  })) as [FactOverrides, FactOverrides, FactOverrides]
  expect(codes(one, two, three)).toEqual([])
  expect(codes(one, two, one)).toEqual(['member-same-server'])
  expect(codes(one, two, { ...three, replicaOf: { value: 'one:3306' } })).toEqual(['member-same-data'])
  expect(codes(one, two, { ...three, address: 'mysql://two:3307/app' })).toEqual(['member-same-host'])
})

test.for(['postgres', 'mysql'] as const)(
  'the doctor only notes that %s did not report its settings and table',
  (dialect) => {
    const facts = { ...factsOf({ dialect }), settings: { why: 'denied' }, table: { why: 'late' } }
    expect(checkDatabase(facts, DEFAULT_OPTIONS)).toMatchObject([
      {
        code: 'not-told',
        what: 'The database did not report to user me: its settings (denied); how the table is stored (late).',
      },
    ])
  },
)

test('the doctor notes that it cannot compare the databases of red lock members that are down or report no identity', () => {
  const anonymous = factsOf({ identity: { why: 'denied' } })
  const databases = [anonymous, anonymous, { address: 'db:1', down: 'refused' }]
  expect(checkMembers(databases.map((database) => toMemberFacts({ database })))).toMatchObject(
    databases.map(() => ({ code: 'member-unknown', severity: 'note' })),
  )
})

test('the doctor warns about a SQLite lock file that has hard links, and says to stop before any move', () => {
  const facts = {
    address: 'sqlite:/locks.db',
    dialect: 'sqlite',
    realPath: '/locks.db',
    isInMemory: false,
    sharedFileSystem: undefined,
    logBytes: 0,
    listsMounts: true,
    linkCount: 2,
    otherTables: [],
    missingTable: undefined,
  } as const
  expect(checkDatabase(facts, DEFAULT_OPTIONS)).toMatchObject([
    {
      code: 'file-sharing',
      severity: 'warning',
      remedy: expect.stringMatching(/^use one path/) as unknown,
    },
  ])
  expect(checkDatabase({ ...facts, listsMounts: false, linkCount: 1 }, DEFAULT_OPTIONS)).toMatchObject([
    { code: 'not-told', severity: 'note' },
  ])
  const moves = checkDatabase({ ...facts, sharedFileSystem: '9p', isInMemory: true }, DEFAULT_OPTIONS)
  expect(moves.filter(({ remedy }) => remedy.includes('stop all programs'))).toHaveLength(3)
})

test('too few replicas are an error even if their state is hidden', () => {
  const settings = { synchronous_standby_names: 'ANY 2 (a, b)' }
  expect(findingsFor({ settings, replicas: hiddenReplica })).toMatchObject([
    { code: 'replication-unmet', what: expect.stringContaining('but at most 1 can') as unknown },
    { code: 'not-told' },
  ])
})

test.for([
  { settings: { synchronous_standby_names: '' } },
  { ...mysql, settings: { rpl_semi_sync_source_status: 'OFF' } },
])('for data that fails over with the lock, the doctor recommends confirm and not fencing: %j', (facts) => {
  const [finding] = findingsFor(facts)
  expect(finding?.remedy).toContain('protect data in this database with lease.confirm()')
  expect(finding?.remedy).toContain('Fencing protects only data that does not fail over with the lock')
})

test.for([
  ['postgres', 'fsync'],
  ['postgres', 'synchronous_standby_names'],
  ['mysql', 'innodb_flush_log_at_trx_commit'],
  ['mysql', 'sync_binlog'],
  ['mysql', 'rpl_semi_sync_source_timeout'],
] as const)('the doctor only notes that %s omits %s', ([dialect, name]) => {
  const value = new Map(Object.entries(dialect === 'postgres' ? POSTGRES : MYSQL))
  value.delete(name)
  expect(checkDatabase({ ...factsOf({ dialect }), settings: { value } }, DEFAULT_OPTIONS)).toMatchObject([
    { code: 'database-table' },
    { code: 'not-told', severity: 'note', what: expect.stringContaining(`(${name})`) as unknown },
  ])
})

test("MySQL's empty replies give no identity, engine or count of synchronous replicas", async () => {
  const noRows = () => Promise.resolve([])
  await expect(MYSQL_FACT_QUERIES.identity(noRows)).rejects.toThrow('server_uuid')
  expect((await MYSQL_FACT_QUERIES.replicas(noRows, new Map())).synchronous).toBeUndefined()
  const nulls = () => Promise.resolve([['', '', '']])
  await expect(MYSQL_FACT_QUERIES.storage(nulls, { table: 'a.b', schema: 'a', name: 'b' })).rejects.toThrow(
    'no engine',
  )
})
