// Starts and pauses a PostgreSQL server, prints its process IDs, and waits to be killed.
import { startPostgres } from '../../../support/databases/postgres.ts'
import { processTree } from '../../../support/databases/processes.ts'

const server = await startPostgres({ fast: true })
server.pause()
console.log(JSON.stringify({ pids: processTree(server.pid), dir: server.dir }))
setInterval(() => undefined, 60_000)
