/** Starts servers, prints their pids, and runs until it is killed. */
import { startRedis } from '../../../support/server.ts'

const servers = await Promise.all([startRedis(), startRedis(), startRedis({ sentinel: [] })])
servers[1].pause()
console.log(JSON.stringify(servers.map(({ pid }) => pid)))
setInterval(() => undefined, 60_000)
