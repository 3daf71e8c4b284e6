import { DATABASE_KEYS } from './database-options.js'
import type { ResolvedHoldfastOptions } from './options.js'

/** A kind of store. */
type StoreKind = 'redis' | 'database' | 'zookeeper'

/** Options that mean nothing on a kind of store, and what is there instead. */
const INAPPLICABLE_OPTIONS: Readonly<
  Record<StoreKind, readonly { readonly keys: readonly string[]; readonly why: string }[]>
> = {
  redis: [
    { keys: DATABASE_KEYS, why: 'is for databases, and this is a client of Redis' },
    { keys: ['zookeeper'], why: 'is for ZooKeeper, and this is a client of Redis' },
  ],
  database: [
    {
      keys: ['replication', 'shardedPubSub'],
      why: 'is for Redis: in a database its own settings decide that',
    },
    { keys: ['batching'], why: 'applies only to Redis, and this is a database' },
    { keys: ['zookeeper'], why: 'is for ZooKeeper, and this is a database' },
  ],
  zookeeper: [
    { keys: DATABASE_KEYS, why: 'is for databases, and this is ZooKeeper' },
    { keys: ['batching'], why: 'applies only to Redis, and this is ZooKeeper' },
    {
      keys: ['replication'],
      why: 'is for Redis: ZooKeeper answers when a majority of its servers has a write',
    },
    { keys: ['subscriber', 'shardedPubSub'], why: 'is for Redis: a session with ZooKeeper hears by itself' },
  ],
}

/** Refuses what would have no effect. @throws TypeError */
export function rejectInapplicableOptions(
  { explicitKeys: given }: ResolvedHoldfastOptions,
  store: StoreKind,
): void {
  for (const { keys, why } of INAPPLICABLE_OPTIONS[store]) {
    const inapplicable = keys.find((key) => given.has(key))
    if (inapplicable !== undefined) throw new TypeError(`${inapplicable} ${why}`)
  }
}
