/** The doctor's active checks: four-letter commands to each server, and a trial lock. */
import { randomUUID } from 'node:crypto'
import { messageOf } from '../../../util/errors.ts'
import type { EnsembleServer, UnavailableServer, TestLockFailure } from '../../../engine/facts.ts'
import { formatHost, type Host } from '../../address/syntax.ts'
import { groupByFamily, describeEndpoint, resolveEndpoints, withLookupTimeout } from '../clients/endpoints.ts'
import { hasCode } from '../clients/errors.ts'
import { readStatus, sendCommand, type ProbeOptions } from '../clients/four-letter-words.ts'
import type { ClientSession } from '../clients/client-session.ts'

const NO_DATA = Buffer.alloc(0)

type ServerFacts = EnsembleServer | UnavailableServer

/**
 * Probes each IP address of a server's host name. If the name has both IPv4 and IPv6 addresses, only the
 * first family that answers is reported. Otherwise `localhost` could look like two servers, one of them down.
 * Never rejects.
 */
export async function probeHost(
  server: Host,
  options: Omit<ProbeOptions, 'endpoint'>,
): Promise<readonly ServerFacts[]> {
  let unreachableServerFacts: readonly ServerFacts[] | undefined
  try {
    for (const endpoints of groupByFamily(
      await withLookupTimeout(server, options.timeoutMs, resolveEndpoints(server)),
    )) {
      const formatEndpoint = endpoints.length === 1 ? formatHost : describeEndpoint
      const facts = await Promise.all(
        endpoints.map((endpoint) => probeServer(formatEndpoint(endpoint), { ...options, endpoint })),
      )
      if (facts.some((fact) => !('down' in fact))) return facts
      unreachableServerFacts ??= facts
    }
  } catch (error) {
    return [{ address: formatHost(server), down: messageOf(error) }]
  }
  return unreachableServerFacts ?? [{ address: formatHost(server), down: 'the host name has no IP address' }]
}

async function probeServer(address: string, probeOptions: ProbeOptions): Promise<ServerFacts> {
  try {
    const status = await readStatus(probeOptions)
    const config = status.state === 'serving' ? await sendCommand('conf', probeOptions) : ''
    const tickMs = /^tickTime=(\d+)$/m.exec(config)?.[1]
    return { address, ...status, tickMs: tickMs === undefined ? undefined : Number(tickMs) }
  } catch (error) {
    return { address, down: messageOf(error) }
  }
}

/**
 * Tests the user's permissions by acquiring, renewing and releasing a trial lock. Resolves to undefined on
 * success. If `root` does not exist, the trial runs under its closest existing ancestor, because a real lock
 * would need to create nodes there.
 */
export async function probeLock(session: ClientSession, root: string): Promise<TestLockFailure | undefined> {
  try {
    await session.adoptAcl(root)
    await acquireAndRelease(session, `${root}/~doctor-${randomUUID()}`)
    return undefined
  } catch (error) {
    if (hasCode(error, 'NoNode') && root !== '')
      return probeLock(session, root.slice(0, root.lastIndexOf('/')))
    const kind = hasCode(error, 'NoAuth') ? 'acl' : hasCode(error, 'QuotaExceeded') ? 'quota' : 'other'
    return { kind, parent: root === '' ? '/' : root, why: messageOf(error) }
  }
}

async function acquireAndRelease(session: ClientSession, parent: string): Promise<void> {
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
    // Ignore a failure to delete the parent. Locks work without that permission, because the server itself
    // removes an empty container node.
    await session.delete(parent).catch(() => undefined)
  }
}
