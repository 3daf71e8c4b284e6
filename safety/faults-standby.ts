/**
 * Faults of PostgreSQL's synchronous standby. None of them excuses a second holder or a repeated token: a failover may
 * only bring back what was released without waiting for the standby.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Interruption } from '../test/support/databases/replicated.js'
import { now } from './journal.js'
import { LAG_MS } from './reasons.js'
import { inShape, longSpan, span, type Fault, type Scene } from './scene.js'
import type { StandbyShape } from './shape-standby.js'

/** PostgreSQL sends an asynchronous commit to the standby once it is flushed: within three `wal_writer_delay`. */
const UNSENT_MS = 600 + LAG_MS

function onStandby(name: string, make: (shape: StandbyShape, scene: Scene) => Promise<void>): Fault {
  return inShape('postgres-standby', name, make)
}

const cutOff = onStandby('standby cut off', async ({ database }, scene) => {
  database.cut()
  await sleep(span(scene))
  await database.heal()
})

const cancelledWaits = onStandby(
  'standby cut off, waiting commits cancelled',
  async ({ database }, scene) => {
    database.cut()
    await database.interruptDuring('cancel', sleep(longSpan(scene)))
    await database.heal()
  },
)

const failover = onStandby('primary killed, standby promoted', (shape, scene) =>
  replacePrimary(shape, scene, now()),
)

/**
 * Returns a fault that interrupts waiting commits before a failover, so the primary exposes commits that the
 * standby never gets.
 */
function failoverAfter(how: Interruption, name: string): Fault {
  return onStandby(name, async (shape, scene) => {
    const cutAt = now()
    shape.database.cut()
    await shape.database.interruptDuring(how, sleep(span(scene)))
    await replacePrimary(shape, scene, cutAt)
  })
}

async function replacePrimary(shape: StandbyShape, { seats, tell }: Scene, cutAt: number): Promise<void> {
  await shape.server.stop()
  await shape.promote()
  tell({ is: 'rolled-back', from: cutAt - UNSENT_MS, why: 'releases' })
  for (const { links } of seats) links.retarget(shape.server.port)
}

/** One worker moves to the new primary at once. The others stay with the old one, which goes on committing locally. */
const splitBrain = onStandby('standby promoted while the primary still runs', async (shape, scene) => {
  const { database, server: old } = shape
  const { seats, random, tell } = scene
  const cutAt = now()
  const split = async (): Promise<void> => {
    await shape.promote()
    const { links } = random.pick(seats)
    links.retarget(shape.server.port)
    links.cutAll()
    await sleep(longSpan(scene))
  }
  database.cut()
  await database.interruptDuring('cancel', split())
  await old.stop()
  tell({ is: 'rolled-back', from: cutAt - UNSENT_MS, why: 'releases' })
  for (const { links } of seats) links.retarget(shape.server.port)
})

export const STANDBY_FAULTS = {
  cutOff,
  cancelledWaits,
  failover,
  cancelledFailover: failoverAfter('cancel', 'waiting commits cancelled, standby promoted'),
  terminatedFailover: failoverAfter('terminate', 'waiting sessions terminated, standby promoted'),
  splitBrain,
} as const
