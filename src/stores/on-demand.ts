// The stores that the built package loads on first use, so that users of other stores do not pay for parsing
// them. The build replaces this file with one that requires a chunk per store: see tools/build/store-chunks.mjs.
import * as memory from './memory/backend.ts'
import * as sql from './sql/index.ts'
import * as sqlite from './sql/sqlite/index.ts'
import * as zookeeper from './zookeeper/backend.ts'

/**
 * Returns the memory store. Its chunk has the model, which the stores below share.
 * @throws TypeError if its file cannot be loaded
 */
export const loadMemoryStore = (): typeof memory => memory

/**
 * Returns the SQL store.
 * @throws TypeError if its file cannot be loaded
 */
export const loadSqlStore = (): typeof sql => sql

/**
 * Returns the SQLite store, which builds on the SQL store.
 * @throws TypeError if its files cannot be loaded
 */
export const loadSqliteStore = (): typeof sqlite => sqlite

/**
 * Returns the ZooKeeper store.
 * @throws TypeError if its file cannot be loaded
 */
export const loadZooKeeperStore = (): typeof zookeeper => zookeeper
