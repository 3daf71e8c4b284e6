// The entry point of the SQLite driver. The rest of the library reaches it only through `loadSqliteStore`.
// It depends on the SQL store's entry point, so that the modules they share stay in that store's chunk.
import '../index.js'

export { openSqlite } from './driver.js'
