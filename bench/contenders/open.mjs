// Opens a contender on its own connection in this process, and verifies that its label is true.
import { Cluster, Redis } from 'ioredis'
import { createClient } from 'redis'
import { verify, verifyRetryDelay, verifyTtl } from '../support/verify.mjs'

/**
 * The argument of a contender's `createLocks` function.
 * @typedef {object} Context
 * @property {import('./index.mjs').Contender} label
 * @property {string} client
 * @property {string} url
 * @property {unknown} setting The value in the file's `settings`.
 * @property {object} [redis] The connected client, on Redis.
 * @property {import('../support/verify.mjs').Send} [send]
 * @property {number} [ttlMs] The TTL of locks that are renewed, if not the default.
 */

/**
 * The result of a contender's `createLocks` function.
 * @typedef {object} Locks
 * @property {(name: string) => Promise<() => unknown>} acquire Resolves with the function that releases.
 * @property {(name: string) => string} [key] The key of a lock, if it is not the name.
 * @property {(name: string) => Promise<void>} [verify] Verifies settings that are specific to the contender.
 * @property {() => unknown} [close]
 */

const CLUSTER = /^redis\+cluster:/

const sent = { ioredis: 0, 'node-redis': 0, pg: 0, mysql2: 0 }
const connections = new Set()
let pipelines = 0
let verifications = 0

/** Returns the number of commands that all clients in this process have sent. */
export function commandsSent() {
  return sent.ioredis + sent['node-redis'] + sent.pg + sent.mysql2
}

/** Returns the number of connections that have sent an SQL statement since the last call. */
export function connectionsUsed() {
  const { size } = connections
  connections.clear()
  return size
}

onCall(Redis.prototype, 'sendCommand', () => (sent.ioredis += 1))
onCall(createClient(), 'sendCommand', () => (sent['node-redis'] += 1))
for (const { prototype } of [Redis, Cluster]) onCall(prototype, 'pipeline', () => (pipelines += 1))

function onCall(client, method, listener) {
  let prototype = client
  while (!Object.hasOwn(prototype, method)) prototype = Object.getPrototypeOf(prototype)
  const original = prototype[method]
  prototype[method] = function (...args) {
    listener(this)
    return original.apply(this, args)
  }
}

/** Loads the connection prototype of each database driver. Database contenders open their own connections. */
const DATABASES = {
  pg: async () => (await import('pg')).default.Client.prototype,
  mysql2: async () => (await import('mysql2')).default.Connection.prototype,
}
const instrumented = {}

async function connect(client, { url, pipelining }) {
  if (Object.hasOwn(DATABASES, client)) {
    instrumented[client] ??= DATABASES[client]().then((prototype) =>
      onCall(prototype, 'query', (connection) => {
        sent[client] += 1
        connections.add(connection)
      }),
    )
    await instrumented[client]
    return { end: () => undefined }
  }
  // The built-in ZooKeeper client cannot be instrumented, so the server counts its requests.
  if (client === 'ZooKeeper') return { end: () => undefined }
  if (client === 'ioredis') {
    const options = { enableAutoPipelining: pipelining }
    const redis = CLUSTER.test(url)
      ? new Cluster([url.replace(CLUSTER, 'redis:')], options)
      : new Redis(url, options)
    await redis.ping()
    return { redis, send: (...command) => redis.call(...command), end: () => redis.disconnect() }
  }
  const redis = createClient({ url })
  redis.on('error', (error) => console.error(error))
  await redis.connect()
  return { redis, send: (...command) => redis.sendCommand(command), end: () => redis.close() }
}

/**
 * Verifies a contender's label through the same `acquire` function that is measured.
 * @param {Locks} locks
 * @param {Context} context
 */
async function verifyLabel(locks, { label, send, ttlMs }) {
  const { client, pipelining = false, retryMs, leaseMs = ttlMs } = label
  const name = `bench:verify:${process.pid}:${++verifications}`
  const [sentBefore, pipelinesBefore] = [sent[client], pipelines]
  const release = await locks.acquire(name)
  const [commands, pipelined] = [sent[client] - sentBefore, pipelines > pipelinesBefore]
  if (client !== 'ZooKeeper') verify(commands > 0, `${label.name} should send its commands through ${client}`)
  verify(pipelined === pipelining, `${label.name} should ${pipelining ? '' : 'not '}use pipelines`)
  if (send !== undefined && leaseMs !== undefined) await verifyTtl(send, locks.key?.(name) ?? name, leaseMs)
  await release()
  if (retryMs !== undefined) await verifyRetryDelay(() => locks.acquire(name), label)
  await locks.verify?.(name)
}

/**
 * Opens and verifies a contender. Do not call it concurrently: verification counts the commands of the whole
 * process. With ioredis, `redis+cluster://host:port` connects to a cluster.
 * @param {import('./index.mjs').Contender} label
 * @param {string} url
 * @param {number} [ttlMs] The TTL of locks that are renewed.
 */
export async function openContender(label, url, ttlMs) {
  const { file, client, setting, pipelining = false } = label
  const { createLocks, settings } = await import(`./${file}.mjs`)
  verify(Object.hasOwn(settings, setting), `${file} should have the setting ${setting}`)
  const { redis, send, end } = await connect(client, { url, pipelining })
  const context = { redis, send, url, client, label, setting: settings[setting], ttlMs }
  const locks = await createLocks(context)
  await verifyLabel(locks, context)
  return {
    acquire: locks.acquire,
    async close() {
      await locks.close?.()
      await end()
    },
  }
}
