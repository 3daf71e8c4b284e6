/** What is done to a database, and to its answers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DatabaseServer } from '../test/support/databases/server.js'
import type { Reply } from '../test/support/proxy.js'
import { MESSAGES_LOST } from './hand-overs.js'
import { now } from './journal.js'
import { longSpan, span, type Fault, type Scene } from './scene.js'
import type { LinkType } from './shape.js'

/** So old may a release of PostgreSQL be that has not reached the disk: three rounds of `wal_writer_delay`. */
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

const restartServer = onServer('server restarted in good order', (server) => server.restart())

function onServer(name: string, make: (server: DatabaseServer, scene: Scene) => Promise<void>): Fault {
  return {
    name,
    on: 'all',
    make: (scene) => {
      if ('server' in scene.shape && scene.shape.server instanceof DatabaseServer)
        return make(scene.shape.server, scene)
      throw new Error(`'${name}' is for databases only`)
    },
  }
}

/** As a firewall or a balancer does it: the server frees what hangs on the link, and the worker hears nothing. */
const cutServerSide: Fault = {
  name: "links of a worker cut on the server's side only",
  on: 'worker',
  make: async (scene, { links }) => {
    links.cutServers()
    await sleep(longSpan(scene))
    links.cutAll()
  },
}

/** What begins or ends a hold, or a part of one. */
const lostAnswers = loseAnswers('written, but the link cut before the answer', /INSERT INTO|UPDATE/)

/** Of several rows. */
const lostCommits = loseAnswers('committed, but the link cut before the answer', /COMMIT/)

/** By the number in the text of their rows, which MySQL is given in hexadecimal digits. */
const lostCounts = loseAnswers(
  'permits or a latch counted, but the link cut before the answer',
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

/** The connections stay, and nobody is told that something is missing. */
const lostMessages: Fault = {
  name: MESSAGES_LOST,
  on: 'all',
  make: async (scene) => {
    for (const { links } of scene.seats) links.loseReplies(isMessage)
    await sleep(longSpan(scene))
    await Promise.all(scene.seats.map(({ links }) => links.pass()))
  },
}

/** Whether a piece has nothing but notifications in it: a letter, the length of the rest, the rest. */
function isMessage({ bytes }: Reply): boolean {
  let at = 0
  while (at + 5 <= bytes.length && bytes[at] === 'A'.charCodeAt(0)) at += 1 + bytes.readInt32BE(at + 1)
  return at > 0 && at === bytes.length
}

/** As by an idle limit, or by whoever runs the server. */
const endedLinks = endLinks('connections ended by the server', 'normal')
const endedListeners = endLinks('connections of listeners ended by the server', 'pubsub')

function endLinks(name: string, type: LinkType): Fault {
  return {
    name,
    on: 'all',
    make: async ({ shape }) => {
      await Promise.all(shape.everybody().map((control) => control.killLinks(type)))
    },
  }
}

/** All of them. */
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

/** Of the one that has messages. */
export const MESSAGE_FAULTS = { lostMessages, endedListeners } as const
