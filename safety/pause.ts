/** The `CLIENT PAUSE` fault for Redis topologies. */
import { setTimeout as sleep } from 'node:timers/promises'
import { controlsIn } from './control.js'
import { inShape, span, type Fault, type Scene } from './scene.js'
import type { ShapeName } from './shape.js'
import type { AnyShape } from './shapes.js'

/** Returns a fault that pauses all clients, or only writes. The fault is not healed until `after` has resolved. */
export function pauseClients<N extends ShapeName>(
  shape: N,
  whom: 'ALL' | 'WRITE',
  after?: (shape: Extract<AnyShape, { readonly name: N }>, scene: Scene) => Promise<void>,
): Fault {
  return inShape(shape, `CLIENT PAUSE ${whom}`, async (own, scene) => {
    const ms = span(scene)
    const controls = controlsIn(await own.primaries())
    await Promise.all(controls.map((control) => control.insist('CLIENT', 'PAUSE', ms, whom)))
    await sleep(ms)
    await after?.(own, scene)
  })
}
