// Measures the minimum time for passing a Redis lock to another process. One process publishes a message, and
// the receiving process then runs the acquire script.
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { importSource } from '../support/import-source.mjs'

const { lockAcquire } = await importSource('stores/redis/scripts.ts')
const { sha, source } = lockAcquire.script
const INTERVAL_MS = 25

let connections
let latenciesMs = []

function now() {
  return Number(process.hrtime.bigint()) / 1e6
}

export async function open({ url }) {
  const [redis, subscriber] = [new Redis(url), new Redis(url)]
  connections = [redis, subscriber]
  latenciesMs = []
  await redis.script('LOAD', source)
  subscriber.on('message', async (_, sentAt) => {
    const name = `bench:message:${process.pid}:${latenciesMs.length}:${sentAt}`
    const keys = [name, `${name}:tombstone`, `${name}:reservation`, `${name}:queue`]
    await redis.evalsha(sha, keys.length, ...keys, 'owner:1', '1', '1000', '0', 'a')
    latenciesMs.push(now() - Number(sentAt))
  })
  await subscriber.subscribe(`bench:to:${process.pid}`)
  return process.pid
}

/**
 * Repeatedly publishes to the next process in `pids`. Resolves with the latencies of the messages that this
 * process received.
 */
export async function run({ pids, endAt }) {
  const nextPid = pids[(pids.indexOf(process.pid) + 1) % pids.length]
  while (now() < endAt) {
    await sleep(INTERVAL_MS)
    await connections[0].publish(`bench:to:${nextPid}`, String(now()))
  }
  await sleep(INTERVAL_MS)
  return latenciesMs
}

export async function close() {
  for (const connection of connections) connection.disconnect()
}
