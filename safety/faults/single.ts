/** Faults for a single Redis server. */
import { setTimeout as sleep } from 'node:timers/promises'
import { restartWithoutData } from './key-removal.ts'
import { pauseClients } from './client-pause.ts'
import { topologyFault, faultDurationMs } from './fault.ts'

const stopServer = topologyFault('single', 'server stopped (STOP, CONT)', async ({ server }, context) => {
  server.pause()
  await sleep(faultDurationMs(context))
  server.resume()
})

const restartServer = topologyFault(
  'single',
  'server killed, restarted with its data',
  async ({ server }, { random }) => {
    await server.kill()
    await sleep(random.between(0, 800))
    await server.start()
  },
)

const restartEmpty = topologyFault('single', 'server restarted without its data', ({ server }, context) =>
  restartWithoutData(server, context, context.random.between(0, 800)),
)

/** The faults that are specific to the `single` topology. */
export const SINGLE_FAULTS = {
  stopServer,
  restartServer,
  restartEmpty,
  pauseAll: pauseClients('single', 'ALL'),
  pauseWrites: pauseClients('single', 'WRITE'),
} as const
