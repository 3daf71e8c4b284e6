/** Servers that let their clients wait. */
import { setTimeout as sleep } from 'node:timers/promises'
import { controlsIn } from './control.js'
import { inShape, span, type Fault, type Scene } from './scene.js'
import type { ShapeName } from './shape.js'
import type { AnyShape } from './shapes.js'

/** `WRITE`: those that write or publish only. `after`: what has to happen until the fault is over. */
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
