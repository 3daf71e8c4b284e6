/** Faults that remove data from running Redis servers. */
import { setTimeout as sleep } from 'node:timers/promises'
import { controlsIn } from './control.js'
import { evictSome, flushAll, memberOf, type Losing } from './losses.js'
import { REMOVALS } from './reasons.js'
import type { Fault, Scene } from './scene.js'

const flush: Fault = {
  name: REMOVALS.flush,
  on: 'all',
  make: async (scene) => {
    for (const { port, losing } of await homes(scene)) await flushAll(port, losing)
  },
}

const evict: Fault = {
  name: REMOVALS.evict,
  on: 'all',
  make: async (scene) => {
    for (let times = 0; times < 3; times++) {
      for (const { port, losing } of await homes(scene)) await evictSome(port, losing)
      await sleep(scene.random.between(50, 400))
    }
  },
}

interface Home {
  readonly port: number
  readonly losing: Losing
}

/**
 * Returns the servers that lose data, each with the locks stored on it. On `masters`, one random server is
 * chosen.
 */
async function homes(scene: Scene): Promise<readonly Home[]> {
  const { shape, things, random } = scene
  const primaries = controlsIn(await shape.primaries())
  if (shape.name === 'masters') {
    const { port } = random.pick(primaries)
    return [{ port, losing: memberOf(scene, port) }]
  }
  const sight = await shape.sight()
  const found: Home[] = []
  for (const control of primaries) {
    const own = things.filter(({ name }) => sight?.controlOf(name) === control)
    const slots = shape.name === 'cluster' ? await shape.slotsOf(control) : undefined
    if (own.length > 0) found.push({ port: control.port, losing: { ...scene, things: own, slots } })
  }
  return found
}

/** The data-loss faults for all Redis topologies. */
export const LOSS_FAULTS = { flush, evict } as const satisfies Readonly<Record<string, Fault>>
