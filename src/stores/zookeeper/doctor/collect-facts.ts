/** Collects the facts about an ensemble that the doctor judges. */
import type {
  Asked,
  EnsembleExamination,
  EnsemblePath,
  EnsembleSession,
} from '../../../engine/facts.js'
import { hasCode } from '../clients/errors.js'
import { openSession, refuseMistakes } from '../clients/open-session.js'
import type { Session, SessionSettings } from '../clients/session.js'
import { nameIn, placeAt } from '../znodes/layout.js'
import { examineHost, messageOf, tryLock } from './probes.js'

/** The most names that are examined. */
const MOST = 100
/** What Holdfast and Curator put below a name besides places. */
const OURS: ReadonlySet<string> = new Set(['latch', 'permits', 'leases', 'locks'])

/** Examines the servers and the root. Needs neither an existing session nor a quorum. @throws TypeError for invalid settings */
export async function examine(settings: SessionSettings, limitMs: number): Promise<EnsembleExamination> {
  refuseMistakes(settings)
  const { address, tls = {} } = settings
  const how = { tls: address.tls ? tls : undefined, limitMs }
  // One connection at a time to each server, so that the probes alone cannot exhaust maxClientCnxns.
  const hosts = await Promise.all(address.servers.map((server) => examineHost(server, how)))
  const session = await asked(examineSession(settings, limitMs))
  return { ensemble: { servers: hosts.flat(), session, path: address.root, user: address.user } }
}

/** Uses its own session, because the session of the locks cannot see above its root. */
async function examineSession(settings: SessionSettings, limitMs: number): Promise<EnsembleSession> {
  const whole = { ...settings, address: { ...settings.address, root: '' }, openWithinMs: limitMs }
  const session = await openSession(whole)
  try {
    const { root } = settings.address
    const [members, path] = await Promise.all([asked(membersOf(session)), asked(examinePath(session, root))])
    const trial = await tryLock(session, root)
    return { wantedMs: settings.timeoutMs, givenMs: session.timeoutMs, members, path, trial }
  } finally {
    await session.close()
  }
}

/** Counts the voting servers. A standalone server names none. */
async function membersOf(session: Session): Promise<number> {
  const { data } = await session.getData('/zookeeper/config')
  return data.toString().match(/^server\.\d+=(?!.*:observer)/gm)?.length ?? 1
}

async function examinePath(session: Session, root: string): Promise<EnsemblePath> {
  try {
    return await examineNames(session, root, (await session.children(root)).names)
  } catch (error) {
    if (hasCode(error, 'NoNode')) return 'missing'
    if (hasCode(error, 'NoAuth')) return 'unreadable'
    if (hasCode(error, 'TooLarge')) return 'too-large'
    throw error
  }
}

async function examineNames(session: Session, root: string, names: readonly string[]): Promise<EnsemblePath> {
  // These nodes are Holdfast's own records, not locks.
  const seen = names.filter((name) => !name.startsWith('~')).slice(0, MOST)
  const kinds = await Promise.all(
    seen.map(async (part) => [part, await kindOf(session, root, part)] as const),
  )
  const those = (kind: 'foreign' | 'shut'): readonly string[] =>
    kinds.flatMap(([part, found]) => (found === kind ? [part] : []))
  return { foreign: those('foreign'), shut: those('shut') }
}

/** Whether the node of a name is that of a lock; `shut`: it belongs to another user. */
async function kindOf(session: Session, root: string, part: string): Promise<'ours' | 'foreign' | 'shut'> {
  try {
    const listed = await session.children(`${root}/${part}`)
    const fits = (name: string): boolean => OURS.has(name) || placeAt(`/${name}`) !== undefined
    return nameIn(part) !== undefined && listed.names.every(fits) ? 'ours' : 'foreign'
  } catch (error) {
    // One that is gone by now was empty.
    if (hasCode(error, 'NoNode')) return 'ours'
    if (hasCode(error, 'NoAuth')) return 'shut'
    if (hasCode(error, 'TooLarge')) return 'foreign'
    throw error
  }
}

/** Resolves to the result, or to the reason why there is none. Never rejects. */
export async function asked<T>(work: Promise<T>): Promise<Asked<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: messageOf(error) }
  }
}
