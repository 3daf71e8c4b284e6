import { DATABASE_KEYS } from './database-options.ts'
import type { ResolvedHoldfastOptions } from './options.ts'

type StoreKind = 'redis' | 'database' | 'zookeeper'

/** For each kind of store, the options that do not apply to it and the text of the error. */
const INAPPLICABLE_OPTIONS: Readonly<
  Record<StoreKind, readonly { readonly keys: readonly string[]; readonly reason: string }[]>
> = {
  redis: [
    { keys: DATABASE_KEYS, reason: 'applies only to SQL databases, but the store is Redis' },
    { keys: ['zookeeper'], reason: 'applies only to ZooKeeper, but the store is Redis' },
  ],
  database: [
    {
      keys: ['replication', 'shardedPubSub'],
      reason: 'applies only to Redis; a SQL database uses its own server settings',
    },
    { keys: ['batching'], reason: 'applies only to Redis, but the store is a SQL database' },
    { keys: ['zookeeper'], reason: 'applies only to ZooKeeper, but the store is a SQL database' },
  ],
  zookeeper: [
    { keys: DATABASE_KEYS, reason: 'applies only to SQL databases, but the store is ZooKeeper' },
    { keys: ['batching'], reason: 'applies only to Redis, but the store is ZooKeeper' },
    {
      keys: ['replication'],
      reason: 'applies only to Redis; ZooKeeper always replicates a write to a majority of its servers',
    },
    { keys: ['subscriber', 'shardedPubSub'], reason: 'applies only to Redis; ZooKeeper uses watches' },
  ],
}

/** Rejects options that would have no effect on this kind of store. @throws TypeError */
export function rejectInapplicableOptions({ explicitKeys }: ResolvedHoldfastOptions, store: StoreKind): void {
  for (const { keys, reason } of INAPPLICABLE_OPTIONS[store]) {
    const inapplicableKey = keys.find((key) => explicitKeys.has(key))
    if (inapplicableKey !== undefined) throw new TypeError(`${inapplicableKey} ${reason}`)
  }
}
