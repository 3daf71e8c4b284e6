/** Probes the servers of an address without a session. */
import { randomUUID } from 'node:crypto'
import { isError } from '../../../util/errors.js'
import type { EnsembleServer, SilentServer, TrialFailure } from '../../../engine/facts.js'
import { formatHost, type Host } from '../../address/syntax.js'
import { byFamily, describeEndpoint, resolveEndpoints } from '../clients/endpoints.js'
import { hasCode } from '../clients/errors.js'
import { readStatus, sendCommand, type Probe } from '../clients/four-letter-words.js'
import type { Session } from '../clients/session.js'

const NO_DATA = Buffer.alloc(0)

type ServerFacts = EnsembleServer | SilentServer

/**
 * Probes each address of a server's host name, in the first address family that answers: `localhost` must not count as two
 * servers, of which one is down. Never rejects.
 */
export async function examineHost(
  server: Host,
  how: Omit<Probe, 'endpoint'>,
): Promise<readonly ServerFacts[]> {
  let unreachable: readonly ServerFacts[] | undefined
  try {
    for (const endpoints of byFamily(await resolveEndpoints(server, how.limitMs))) {
      const describe = endpoints.length === 1 ? formatHost : describeEndpoint
      const facts = await Promise.all(
        endpoints.map((endpoint) => examineServer(describe(endpoint), { ...how, endpoint })),
      )
      if (facts.some((one) => !('down' in one))) return facts
      unreachable ??= facts
    }
  } catch (error) {
    return [{ address: formatHost(server), down: messageOf(error) }]
  }
  return unreachable ?? [{ address: formatHost(server), down: 'the host name has no IP address' }]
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

/**
 * Acquires, renews and releases a lock with the requests that a real one uses. Resolves to undefined if that works.
 * If `root` is missing, the trial runs in its closest ancestor, where the first real lock would have to create it.
 */
export async function tryLock(session: Session, root: string): Promise<TrialFailure | undefined> {
  try {
    await takeAndRelease(session, `${root}/~doctor-${randomUUID()}`)
    return undefined
  } catch (error) {
    if (hasCode(error, 'NoNode') && root !== '') return tryLock(session, root.slice(0, root.lastIndexOf('/')))
    const kind = hasCode(error, 'NoAuth') ? 'acl' : hasCode(error, 'QuotaExceeded') ? 'quota' : 'other'
    return { kind, parent: root === '' ? '/' : root, why: messageOf(error) }
  }
}

async function takeAndRelease(session: Session, parent: string): Promise<void> {
  await session.create(parent, NO_DATA, 'container')
  try {
    const { path } = await session.create(
      `${parent}/lock-`,
      Buffer.from(randomUUID()),
      'ephemeral-sequential',
    )
    await session.children(parent)
    await session.multi([{ op: 'check', path }])
    await session.delete(path)
  } finally {
    // Locks do not need the DELETE permission on the root: the server removes a container once its last child is gone.
    await session.delete(parent).catch(() => undefined)
  }
}

/** The message of a thrown value. */
export function messageOf(error: unknown): string {
  return isError(error) ? error.message : String(error)
}
