/** Faults for SQL servers and their replies. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DatabaseServer } from '../test/support/databases/server.js'
import type { Reply } from '../test/support/proxy.js'
import { MESSAGES_LOST } from './hand-overs.js'
import { now } from './journal.js'
import { longSpan, span, type Fault, type Scene } from './scene.js'
import type { LinkType } from './shape.js'

/**
 * The maximum age of an asynchronous PostgreSQL commit that has not reached the disk: three `wal_writer_delay`
 * periods.
 */
const UNWRITTEN_MS = 600

const stopServer = onServer('server stopped (STOP, CONT)', async (server, scene) => {
  server.pause()
  await sleep(span(scene))
  server.resume()
})

const killServer = onServer(
  'server killed, restarted with its data',
  async (server, { shape, random, tell }) => {
    const from = now() - UNWRITTEN_MS
    await server.kill()
    if (shape.name.startsWith('postgres')) tell({ is: 'rolled-back', from, why: 'releases' })
    await sleep(random.between(0, 800))
    await server.start()
  },
)

const restartServer = onServer('server restarted cleanly', (server) => server.restart())

function onServer(name: string, make: (server: DatabaseServer, scene: Scene) => Promise<void>): Fault {
  return {
    name,
    on: 'all',
    make: (scene) => {
      if ('server' in scene.shape && scene.shape.server instanceof DatabaseServer)
        return make(scene.shape.server, scene)
      throw new Error(`fault '${name}' requires a SQL topology`)
    },
  }
}

/**
 * Simulates a firewall or load balancer: the server sees the connection close, and the worker sees only
 * silence.
 */
const cutServerSide: Fault = {
  name: 'connections of a worker cut on the server side only',
  on: 'worker',
  make: async (scene, { links }) => {
    links.cutServers()
    await sleep(longSpan(scene))
    links.cutAll()
  },
}

/** Drops the replies to statements that acquire, renew or release. */
const lostAnswers = loseAnswers('write applied, connection cut before the reply', /INSERT INTO|UPDATE/)

/** Drops the replies to commits, which multi-row operations use. */
const lostCommits = loseAnswers('commit applied, connection cut before the reply', /COMMIT/)

/**
 * Drops the replies to counter updates. The pattern matches the row's `{"c":` prefix, which is sent to MySQL in
 * hex.
 */
const lostCounts = loseAnswers(
  'permit or latch count applied, connection cut before the reply',
  /(UPDATE|INSERT)[^]*(\{"c":|7b2263223a)/i,
)

function loseAnswers(name: string, what: RegExp): Fault {
  return {
    name,
    on: 'all',
    make: async ({ seats, random, watchdogMs }) => {
      for (const { links } of seats) links.dropReply(what, random.between(1, 3))
      await sleep(watchdogMs / 2)
      await Promise.all(seats.map(({ links }) => links.pass()))
    },
  }
}

/** Drops PostgreSQL notifications silently, leaving the connections open. */
const lostMessages: Fault = {
  name: MESSAGES_LOST,
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.loseReplies(isMessage)
    await sleep(longSpan(scene))
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

/** Whether a chunk holds only PostgreSQL NotificationResponse messages: the byte `A`, a length and a payload. */
function isMessage({ bytes }: Reply): boolean {
  let at = 0
  while (at + 5 <= bytes.length && bytes[at] === 'A'.charCodeAt(0)) at += 1 + bytes.readInt32BE(at + 1)
  return at > 0 && at === bytes.length
}

/** Simulates an idle timeout or an administrator who ends sessions. */
const endedLinks = endLinks('connections closed by the server', 'normal')
const endedListeners = endLinks('listening connections closed by the server', 'pubsub')

function endLinks(name: string, type: LinkType): Fault {
  return {
    name,
    on: 'all',
    make: async ({ shape }) => {
      await Promise.all(shape.everybody().map((control) => control.killLinks(type)))
    },
  }
}

/** The faults for all SQL databases. */
export const DATABASE_FAULTS = {
  stopServer,
  killServer,
  restartServer,
  cutServerSide,
  lostAnswers,
  lostCommits,
  lostCounts,
  endedLinks,
} as const

/** The faults for PostgreSQL's LISTEN and NOTIFY. */
export const MESSAGE_FAULTS = { lostMessages, endedListeners } as const
