/** Faults for a single Redis server. */
import { setTimeout as sleep } from 'node:timers/promises'
import { endEmpty } from './losses.js'
import { pauseClients } from './pause.js'
import { inShape, span } from './scene.js'

const stopServer = inShape('single', 'server stopped (STOP, CONT)', async ({ server }, scene) => {
  server.pause()
  await sleep(span(scene))
  server.resume()
})

const restartServer = inShape(
  'single',
  'server killed, restarted with its data',
  async ({ server }, { random }) => {
    await server.kill()
    await sleep(random.between(0, 800))
    await server.start()
  },
)

const restartEmpty = inShape('single', 'server restarted without its data', async ({ server }, scene) => {
  await endEmpty(server, scene)
  await sleep(scene.random.between(0, 800))
  await server.start()
})

/** The faults that are specific to the `single` topology. */
export const SINGLE_FAULTS = {
  stopServer,
  restartServer,
  restartEmpty,
  pauseAll: pauseClients('single', 'ALL'),
  pauseWrites: pauseClients('single', 'WRITE'),
} as const
