/** Facts about a healthy server, for testing the doctor's checks. Each test overrides some of them. */
import type { PrimaryFacts } from '../../../../src/engine/facts.ts'
import { checkPrimary, type RedisCheckOptions } from '../../../../src/doctor/redis/check-primary.ts'
import type { Finding } from 'holdfast'

/** INFO fields of a durable primary with two replicas in sync. */
export const GOOD_INFO = {
  run_id: 'a1',
  master_replid: 'b1',
  maxmemory: '0',
  maxmemory_policy: 'noeviction',
  used_memory: '1000000',
  aof_enabled: '1',
  aof_last_write_status: 'ok',
  aof_last_bgrewrite_status: 'ok',
  rdb_last_bgsave_status: 'ok',
  role: 'master',
  connected_slaves: '2',
  slave0: 'ip=10.0.0.2,port=6379,state=online,offset=1,lag=0',
  slave1: 'ip=10.0.0.3,port=6379,state=online,offset=1,lag=0',
  min_slaves_good_slaves: '2',
}

export const REPLICA_INFO = new Map(
  Object.entries({ maxmemory_policy: 'noeviction', aof_enabled: '1', slave_priority: '100' }),
)

export const GOOD_SETTINGS = {
  save: '',
  appendfsync: 'always',
  'min-replicas-to-write': '1',
  'notify-keyspace-events': 'AKE',
}

/** How a test's server differs from the healthy one. */
export interface Overrides {
  readonly info?: Readonly<Record<string, string>> | undefined
  readonly settings?: Readonly<Record<string, string>> | undefined
  readonly facts?: Partial<PrimaryFacts> | undefined
  readonly checkOptions?: Partial<RedisCheckOptions> | undefined
  readonly cluster?: boolean | undefined
  readonly shardedPubSub?: 'auto' | 'on' | 'off' | undefined
}

/** Returns the healthy primary's facts with the overrides applied. */
export function primary({ info = {}, settings = {}, facts = {} }: Overrides = {}): PrimaryFacts {
  return {
    address: '10.0.0.1:6379',
    info: { value: new Map(Object.entries({ ...GOOD_INFO, ...info })) },
    settings: new Map(
      Object.entries({ ...GOOD_SETTINGS, ...settings }).map(([name, value]) => [name, { value }]),
    ),
    clock: { value: { offsetMs: 3, uncertaintyMs: 1 } },
    missingCommands: { value: new Map() },
    user: 'default',
    scripts: { value: true },
    missingPermissions: { value: [] },
    wait: { value: true },
    database: { value: true },
    sharded: { value: true },
    replicas: ['10.0.0.2:6379', '10.0.0.3:6379'].map((address) => ({
      address,
      clock: { value: { offsetMs: 2, uncertaintyMs: 1 } },
      priority: { value: 100 },
      info: REPLICA_INFO,
    })),
    cluster: { value: new Map(Object.entries({ cluster_state: 'ok', cluster_slots_ok: '16384' })) },
    ...facts,
  }
}

/** Returns the doctor's findings for the healthy primary with the overrides applied. */
export function findingsFor(overrides: Overrides = {}): readonly Finding[] {
  const { cluster = false, shardedPubSub = 'auto', checkOptions: standard } = overrides
  return checkPrimary({ cluster, shardedPubSub }, primary(overrides), {
    replication: { acks: 'all', timeoutMs: 1_000, renewals: true },
    clockToleranceMs: 1_000,
    objects: ['lock', 'watch'],
    objectsExplicit: false,
    ...standard,
  })
}
