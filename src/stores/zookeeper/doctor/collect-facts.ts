/** Collects the facts about an ensemble that the doctor evaluates. */
import type { ProbeResult, ZooKeeperFacts, RootNodeFacts, EnsembleSession } from '../../../engine/facts.ts'
import { messageOf } from '../../../util/errors.ts'
import { hasCode } from '../clients/errors.ts'
import { openSession, validateSessionConfig } from '../clients/open-session.ts'
import type { SessionConfig } from '../clients/session.ts'
import type { ClientSession } from '../clients/client-session.ts'
import { decodeName, parseQueueNode } from '../znodes/layout.ts'
import { probeHost, probeLock } from './probes.ts'

/** The maximum number of children of the root that are inspected. */
const MAX_INSPECTED_CHILDREN = 100
/** The names of the helper nodes that Holdfast and Apache Curator create under an object's znode. */
const KNOWN_CHILDREN: ReadonlySet<string> = new Set(['latch', 'permits', 'leases', 'locks'])

/**
 * Probes the servers and inspects the root. Needs neither an existing session nor a quorum.
 * @throws TypeError if the configuration is invalid
 */
export async function collectFacts(config: SessionConfig, timeoutMs: number): Promise<ZooKeeperFacts> {
  validateSessionConfig(config)
  const { address, tls = {} } = config
  const probeOptions = { tls: address.tls ? tls : undefined, timeoutMs }
  // Open only one connection at a time to each server, so that the probes alone cannot exhaust maxClientCnxns.
  const hosts = await Promise.all(address.servers.map((server) => probeHost(server, probeOptions)))
  const sessionFacts = await toProbeResult(collectSessionFacts(config, timeoutMs))
  return {
    ensemble: {
      servers: hosts.flat(),
      session: sessionFacts,
      path: address.root,
      user: address.user,
    },
  }
}

/**
 * Opens a session and runs the checks that need one. The session ignores the address's root path, because
 * some checks access nodes outside it, such as `/zookeeper/config`.
 */
async function collectSessionFacts(config: SessionConfig, timeoutMs: number): Promise<EnsembleSession> {
  const configWithoutRoot = { ...config, address: { ...config.address, root: '' }, openTimeoutMs: timeoutMs }
  const session = await openSession(configWithoutRoot)
  try {
    const { root } = config.address
    const [members, path] = await Promise.all([
      toProbeResult(countVotingMembers(session)),
      toProbeResult(inspectRoot(session, root)),
    ])
    const trialLockFailure = await probeLock(session, root)
    return {
      requestedTimeoutMs: config.timeoutMs,
      negotiatedTimeoutMs: session.timeoutMs,
      members,
      path,
      trial: trialLockFailure,
    }
  } finally {
    await session.close()
  }
}

/** Counts the voting servers. The configuration of a standalone server lists none. */
async function countVotingMembers(session: ClientSession): Promise<number> {
  const { data } = await session.getData('/zookeeper/config')
  return data.toString().match(/^server\.\d+=(?!.*:observer)/gm)?.length ?? 1
}

async function inspectRoot(session: ClientSession, root: string): Promise<RootNodeFacts> {
  try {
    return await inspectChildren(session, root, (await session.children(root)).names)
  } catch (error) {
    if (hasCode(error, 'NoNode')) return 'missing'
    if (hasCode(error, 'NoAuth')) return 'unreadable'
    if (hasCode(error, 'TooLarge')) return 'too-large'
    throw error
  }
}

async function inspectChildren(
  session: ClientSession,
  root: string,
  names: readonly string[],
): Promise<RootNodeFacts> {
  // Names that start with `~` are Holdfast's own records, not locks.
  const sampledNames = names.filter((name) => !name.startsWith('~')).slice(0, MAX_INSPECTED_CHILDREN)
  const kinds = await Promise.all(
    sampledNames.map(
      async (znodeName) => [znodeName, await classifyZnode(session, root, znodeName)] as const,
    ),
  )
  const namesOfKind = (kind: 'unrelated' | 'unreadable'): readonly string[] =>
    kinds.flatMap(([znodeName, actualKind]) => (actualKind === kind ? [znodeName] : []))
  return { unrelated: namesOfKind('unrelated'), denied: namesOfKind('unreadable') }
}

/** Classifies a child of the root as a Holdfast object, as unrelated data, or as unreadable under its ACL. */
async function classifyZnode(
  session: ClientSession,
  root: string,
  znodeName: string,
): Promise<'holdfast' | 'unrelated' | 'unreadable'> {
  try {
    const children = await session.children(`${root}/${znodeName}`)
    const isKnownChild = (name: string): boolean =>
      KNOWN_CHILDREN.has(name) || parseQueueNode(`/${name}`) !== undefined
    return decodeName(znodeName) !== undefined && children.names.every(isKnownChild)
      ? 'holdfast'
      : 'unrelated'
  } catch (error) {
    // The node was deleted after we listed it. ZooKeeper deletes only childless nodes, so this one had no
    // unrelated children. Count it as one of Holdfast's.
    if (hasCode(error, 'NoNode')) return 'holdfast'
    if (hasCode(error, 'NoAuth')) return 'unreadable'
    if (hasCode(error, 'TooLarge')) return 'unrelated'
    throw error
  }
}

/** Resolves to the result of `work`, or to its error message. Never rejects. */
async function toProbeResult<T>(work: Promise<T>): Promise<ProbeResult<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: messageOf(error) }
  }
}
