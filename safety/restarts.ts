/** Servers that are ended in good order and started again, as for a new version. */
import { eventually } from '../test/support/eventually.js'
import type { RedisServer } from '../test/support/server.js'

/** It comes back with all that it had. */
export async function restartWithData(server: RedisServer): Promise<void> {
  // It ends instead of answering, and waits for its replicas before.
  await server.send('SHUTDOWN', 'SAVE').catch(() => undefined)
  await eventually(() => !server.running, 'a server that ends')
  await server.start()
}
