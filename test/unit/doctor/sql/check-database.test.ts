/** The judgement of databases, without servers: what cannot be brought about on one of the tests, or not soon. */
import { describe, expect, it, test } from 'vitest'
import type { Finding, FindingCode, FindingSeverity } from 'holdfast'
import { checkDatabase, type DatabaseCheckOptions } from '../../../../src/doctor/sql/check-database.js'
import { toMemberFacts, checkMembers } from '../../../../src/doctor/check-members.js'
import type { DatabaseFacts, TableFacts, TableStorage } from '../../../../src/engine/facts.js'

/** What a test says of the database otherwise. */
interface Otherwise extends Partial<Omit<DatabaseFacts, 'settings' | 'table'>> {
  readonly settings?: Readonly<Record<string, string>>
  readonly table?: Partial<TableFacts>
  readonly storage?: Partial<TableStorage>
}

/** A PostgreSQL with a replica that each commit waits for. */
const POSTGRES = {
  pg_is_in_recovery: 'false',
  fsync: 'on',
  synchronous_standby_names: '*',
}
/** A MySQL with a replica that each commit waits for. */
const MYSQL = {
  read_only: 'OFF',
  innodb_flush_log_at_trx_commit: '1',
  log_bin: 'ON',
  sync_binlog: '1',
  rpl_semi_sync_source_status: 'ON',
}

function factsOf({ settings = {}, table = {}, storage = {}, ...others }: Otherwise = {}): DatabaseFacts {
  const { dialect = 'postgres' } = others
  const usual = dialect === 'postgres' ? POSTGRES : MYSQL
  const kind = dialect === 'postgres' ? 'logged' : 'InnoDB'
  return {
    address: 'db:1',
    dialect,
    product: 'A database 1.0',
    database: 'app',
    user: 'me',
    identity: { value: { server: 'a1', data: 'a' } },
    clock: { value: { offsetMs: 3, uncertaintyMs: 1 } },
    settings: { value: new Map(Object.entries({ ...usual, ...settings })) },
    replicaOf: { value: '' },
    replicas: { value: { count: 1, synchronous: 1 } },
    table: {
      value: {
        name: 'public.holdfast_locks',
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

const STANDARD = { clockToleranceMs: 1_000, subscriberOff: false }

/** What is found but for the table's name. */
function judged(otherwise?: Otherwise, standard?: Partial<DatabaseCheckOptions>): readonly Finding[] {
  const findings = checkDatabase(factsOf(otherwise), { ...STANDARD, ...standard })
  return findings.filter(({ code }) => code !== 'database-table')
}

test('nothing is found of a database in good order', () => {
  expect(judged()).toEqual([])
  expect(judged({ dialect: 'mysql' })).toEqual([])
})

const mysql = { dialect: 'mysql' } as const
const galera = { wsrep_on: 'ON', wsrep_cluster_size: '3', innodb_flush_log_at_trx_commit: '1' }
const group = { group_replication_group_name: 'g', group_replication_single_primary_mode: 'OFF' }
const HOUR_MS = 3_600_000

/** What is otherwise than on a database in good order, and what is found then and nothing else. */
const BAD: readonly (readonly [FindingCode, FindingSeverity, Otherwise, RegExp])[] = [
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
    'replication-unmet',
    'error',
    { settings: { synchronous_standby_names: 'ANY 2 (a, b, c)' } },
    /ANY 2 \(a, b, c\), which requires 2, but 1 /,
  ],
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
    /as soon as it disconnects/,
  ],
  ['commit-not-durable', 'warning', { ...mysql, settings: { sync_binlog: '0' } }, /sync_binlog is 0/],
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

describe.each(BAD)('%s (%s)', (code, severity, otherwise, what) => {
  it('is found, and nothing else', () => {
    const findings = judged(otherwise)
    expect(findings.map((finding) => [finding.code, finding.severity])).toEqual([[code, severity]])
    expect(findings[0]?.what).toMatch(what)
    expect(findings[0]?.subject).toBe('db:1')
  })
})

test('what is the best that there is, is not held against it', () => {
  // Without a binary log nothing has to be on the disk twice.
  expect(judged({ ...mysql, settings: { log_bin: 'OFF', sync_binlog: '0' } })).toEqual([])
  // The other nodes have what one forgets.
  const careless = judged({ ...mysql, settings: { ...galera, innodb_flush_log_at_trx_commit: '0' } })
  expect(careless.map(({ severity }) => severity)).toEqual(['note', 'note'])
  expect(judged({ storage: { bytes: 2 ** 28, rows: 1_000_000 } })).toEqual([])
  expect(judged({ clock: { value: { offsetMs: 1_400, uncertaintyMs: 500 } } })).toEqual([])
})

test('databases are compared as members of a red lock', () => {
  const member = (otherwise: Otherwise) => toMemberFacts({ database: factsOf(otherwise) })
  const codes = (...members: Otherwise[]) => checkMembers(members.map(member)).map(({ code }) => code)
  const [one, two, three] = ['one', 'two', 'three'].map((host) => ({
    address: `mysql://${host}:3306/app`,
    identity: { value: { server: host, data: '' } },
  })) as [Otherwise, Otherwise, Otherwise]
  expect(codes(one, two, three)).toEqual([])
  expect(codes(one, two, one)).toEqual(['member-same-server'])
  expect(codes(one, two, { ...three, replicaOf: { value: 'one:3306' } })).toEqual(['member-same-data'])
  expect(codes(one, two, { ...three, address: 'mysql://two:3307/app' })).toEqual(['member-same-host'])
})
