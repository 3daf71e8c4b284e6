// A worker job that serves the README's route.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import express from 'express'
import { ROUTE_LOCKS } from '../contenders/route-locks.mjs'
import { openAccounts } from '../support/accounts.mjs'

let lastUsage = process.cpuUsage()

/**
 * @param {{ contender: import('../contenders/index.mjs').Contender, url: string, workMs: number }} input
 * @returns {Promise<number>} The port.
 */
export async function listen({ contender, url, workMs }) {
  const accounts = await openAccounts(url)
  const runLocked = await ROUTE_LOCKS[contender.file]({ url, redis: accounts.redis })
  // A library may create its table on first use.
  await runLocked('lock:start', () => sleep(0))
  const app = express()
  app.post('/users/:id/pay', async ({ params: { id } }, response) => {
    const acquired = await runLocked(`lock:user:${id}`, async (signal) => {
      const balance = await accounts.read(id)
      await sleep(workMs)
      if (signal?.aborted) throw new Error(`the lock of ${id} was lost`)
      await accounts.write(id, balance + 1)
    })
    response.sendStatus(acquired ? 200 : 409)
  })
  const server = app.listen(0, '127.0.0.1')
  // Connections stay open during the other contenders' turns.
  server.keepAliveTimeout = 0
  await once(server, 'listening')
  return server.address().port
}

/** @returns {number} The CPU time since the last call, which includes the work that a library has put off. */
export function takeCpuMs() {
  const { user, system } = process.cpuUsage(lastUsage)
  lastUsage = process.cpuUsage()
  return (user + system) / 1_000
}

/** @returns {number} The resident memory. */
export function readMemoryMb() {
  return process.memoryUsage.rss() / 1e6
}
