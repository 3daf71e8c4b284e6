/** Probes the servers of an address without a session. */
import type { EnsembleServer, SilentServer } from '../../../engine/examination.js'
import { titleOf, type ZooKeeperServer } from '../client/address.js'
import { byFamily, describeEndpoint, resolveEndpoints } from '../client/endpoints.js'
import { readStatus, sendCommand, type Probe } from '../client/four-letter-words.js'
import { messageOf } from './asked.js'

type ServerFacts = EnsembleServer | SilentServer

/**
 * Probes each address of a server's host name, in the first address family that answers: `localhost` must not count as two
 * servers, of which one is down. Never rejects.
 */
export async function examineHost(
  server: ZooKeeperServer,
  how: Omit<Probe, 'endpoint'>,
): Promise<readonly ServerFacts[]> {
  let unreachable: readonly ServerFacts[] | undefined
  try {
    for (const endpoints of byFamily(await resolveEndpoints(server, how.limitMs))) {
      const describe = endpoints.length === 1 ? titleOf : describeEndpoint
      const facts = await Promise.all(
        endpoints.map((endpoint) => examineServer(describe(endpoint), { ...how, endpoint })),
      )
      if (facts.some((one) => !('down' in one))) return facts
      unreachable ??= facts
    }
  } catch (error) {
    return [{ address: titleOf(server), down: messageOf(error) }]
  }
  return unreachable ?? [{ address: titleOf(server), down: 'the host name has no IP address' }]
}

async function examineServer(address: string, probe: Probe): Promise<ServerFacts> {
  try {
    const status = await readStatus(probe)
    const settings = status.state === 'serving' ? await sendCommand('conf', probe) : ''
    const tickMs = /^tickTime=(\d+)$/m.exec(settings)?.[1]
    const hidesSettings = settings.includes('not in the whitelist')
    return { address, ...status, tickMs: tickMs === undefined ? undefined : Number(tickMs), hidesSettings }
  } catch (error) {
    return { address, down: messageOf(error) }
  }
}
