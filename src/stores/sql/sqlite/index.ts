// The entry point of the SQLite store. The rest of the library reaches it only through `loadSqliteStore`.
// The SQL store is imported through its entry point, so that the modules that both use stay in its chunk.
export { createSqlBackend } from '../index.ts'
export { openSqlite } from './driver.ts'
