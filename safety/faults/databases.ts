/** Faults that disrupt SQL servers, or drop the replies that they send to workers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DatabaseServer } from '../../test/support/databases/server.ts'
import type { Reply } from '../../test/support/proxy.ts'
import { LOST_NOTIFICATIONS_FAULT_NAME } from '../workloads/hand-overs.ts'
import { now } from '../history/journal.ts'
import { longFaultDurationMs, faultDurationMs, type Fault, type FaultContext } from './fault.ts'
import type { ConnectionType } from '../topologies/topology.ts'

/**
 * The maximum age of an asynchronous PostgreSQL commit that has not reached the disk: three `wal_writer_delay`
 * periods.
 */
const MAX_UNFLUSHED_AGE_MS = 600

const stopServer = serverFault('server stopped (STOP, CONT)', async (server, context) => {
  server.pause()
  await sleep(faultDurationMs(context))
  server.resume()
})

const killServer = serverFault(
  'server killed, restarted with its data',
  async (server, { topology, random, record }) => {
    const unflushedSince = now() - MAX_UNFLUSHED_AGE_MS
    await server.kill()
    if (topology.name.startsWith('postgres'))
      record({ is: 'rolled-back', from: unflushedSince, why: 'releases' })
    await sleep(random.between(0, 800))
    await server.start()
  },
)

const restartServer = serverFault('server restarted cleanly', (server) => server.restart())

function serverFault(
  name: string,
  inject: (server: DatabaseServer, context: FaultContext) => Promise<void>,
): Fault {
  return {
    name,
    on: 'all',
    inject: (context) => {
      if ('server' in context.topology && context.topology.server instanceof DatabaseServer)
        return inject(context.topology.server, context)
      throw new Error(`fault '${name}' requires a SQL topology`)
    },
  }
}

/**
 * Simulates a firewall or load balancer that drops a connection. The server sees the connection close, but
 * the worker's side stays open and receives nothing.
 */
const cutServerSide: Fault = {
  name: 'connections of a worker cut on the server side only',
  on: 'worker',
  inject: async (context, { network }) => {
    network.cutServers()
    await sleep(longFaultDurationMs(context))
    network.cutAll()
  },
}

/** Drops the replies to statements that acquire, renew or release. */
const lostWriteReplies = dropRepliesFault(
  'write applied, connection cut before the reply',
  /INSERT INTO|UPDATE/,
)

/** Drops the replies to COMMIT. The library sends COMMIT only when it has locked a contended row. */
const lostCommitReplies = dropRepliesFault('commit applied, connection cut before the reply', /COMMIT/)

/**
 * Drops the replies to updates of latch and semaphore counters. A counter's row data starts with `{"c":`. The
 * pattern also matches that prefix in hex, because MySQL receives the data hex-encoded.
 */
const lostCounterReplies = dropRepliesFault(
  'permit or latch count applied, connection cut before the reply',
  /(UPDATE|INSERT)[^]*(\{"c":|7b2263223a)/i,
)

function dropRepliesFault(name: string, statementPattern: RegExp): Fault {
  return {
    name,
    on: 'all',
    inject: async ({ workers, random, watchdogMs }) => {
      for (const { network } of workers) network.dropReply(statementPattern, random.between(1, 3))
      await sleep(watchdogMs / 2)
      await Promise.all(workers.map(({ network }) => network.pass()))
    },
  }
}

/** Drops PostgreSQL notifications silently, leaving the connections open. */
const lostNotifications: Fault = {
  name: LOST_NOTIFICATIONS_FAULT_NAME,
  on: 'all',
  inject: async (context) => {
    for (const { network } of context.workers) network.loseReplies(isNotification)
    await sleep(longFaultDurationMs(context))
    await Promise.all(context.workers.map(({ network }) => network.pass()))
  },
}

/** Whether a chunk holds only PostgreSQL NotificationResponse messages: the byte `A`, a length and a payload. */
function isNotification({ bytes }: Reply): boolean {
  let offset = 0
  while (offset + 5 <= bytes.length && bytes[offset] === 'A'.charCodeAt(0))
    offset += 1 + bytes.readInt32BE(offset + 1)
  return offset > 0 && offset === bytes.length
}

/** Makes the server close the workers' command connections, as an idle timeout or an administrator would. */
const closeCommandConnections = closeConnectionsFault('connections closed by the server', 'normal')
const closeListenerConnections = closeConnectionsFault('listening connections closed by the server', 'pubsub')

function closeConnectionsFault(name: string, type: ConnectionType): Fault {
  return {
    name,
    on: 'all',
    inject: async ({ topology }) => {
      await Promise.all(topology.allAdmins().map((admin) => admin.killConnections(type)))
    },
  }
}

/** The faults for all SQL databases. */
export const DATABASE_FAULTS = {
  stopServer,
  killServer,
  restartServer,
  cutServerSide,
  lostWriteReplies,
  lostCommits: lostCommitReplies,
  lostCounts: lostCounterReplies,
  closedConnections: closeCommandConnections,
} as const

/** The faults for PostgreSQL's LISTEN and NOTIFY. */
export const NOTIFICATION_FAULTS = { lostNotifications, closedListeners: closeListenerConnections } as const
