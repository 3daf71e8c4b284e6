/** Clean restarts of Redis servers, as in an upgrade. */
import { eventually } from '../../test/support/eventually.ts'
import type { RedisServer } from '../../test/support/server.ts'

/** Shuts a server down cleanly and starts it again with all its data. */
export async function restartWithData(server: RedisServer): Promise<void> {
  // SHUTDOWN waits for the replicas, then exits without replying.
  await server.send('SHUTDOWN', 'SAVE').catch(() => undefined)
  await eventually(() => !server.running, 'the server to exit')
  await server.start()
}
