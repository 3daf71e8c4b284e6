/** Asks a ZooKeeper what there is to know of it. */
import { randomUUID } from 'node:crypto'
import { isError } from '../../../util/is-error.js'
import type {
  Asked,
  EnsembleExamination,
  EnsemblePath,
  EnsembleServer,
  EnsembleSession,
  PathRight,
  SilentServer,
} from '../../examination.js'
import { titleOf } from '../client/address.js'
import { ZooKeeperError } from '../client/errors.js'
import { openSession } from '../client/open-session.js'
import type { Session, SessionSettings } from '../client/session.js'
import { nameIn } from '../names.js'
import { placeAt } from '../places.js'
import { askServer, type AskedServer } from './ask-server.js'

/** The most names that are examined. */
const MOST = 100
/** What Holdfast and Curator put below a name besides places. */
const OURS: ReadonlySet<string> = new Set(['latch', 'permits', 'leases', 'locks'])
/** Matches the reply of a server that has no majority or is not ready yet. A `read-only` server takes no locks either. */
const IDLE = /not currently serving requests|^Mode: read-only/m

/** Asks; never rejects. */
export async function examine(settings: SessionSettings, limitMs: number): Promise<EnsembleExamination> {
  const { address, tls = {} } = settings
  const ways = address.servers.map((server) => ({ server, tls: address.tls ? tls : undefined, limitMs }))
  const [servers, session] = await Promise.all([
    Promise.all(ways.map(examineServer)),
    asked(examineSession(settings, limitMs)),
  ])
  return { ensemble: { servers, session, path: address.root, user: address.user } }
}

async function examineServer(way: AskedServer): Promise<EnsembleServer | SilentServer> {
  const address = titleOf(way.server)
  try {
    const status = await askServer('srvr', way)
    if (IDLE.test(status)) return { address, serves: false, version: undefined, tickMs: undefined }
    const settings = await askServer('conf', way)
    const [, version] = /^Zookeeper version: ([\d.]+)/m.exec(status) ?? []
    const [, tickMs] = /^tickTime=(\d+)$/m.exec(settings) ?? []
    return { address, serves: true, version, tickMs: tickMs === undefined ? undefined : Number(tickMs) }
  } catch (error) {
    return { address, down: whyOf(error) }
  }
}

/** With a session of its own: that of the locks is left alone, and sees nothing above its path. */
async function examineSession(settings: SessionSettings, limitMs: number): Promise<EnsembleSession> {
  const whole = { ...settings, address: { ...settings.address, root: '' }, openWithinMs: limitMs }
  const session = await openSession(whole)
  try {
    const { root } = settings.address
    const [members, path] = await Promise.all([asked(membersOf(session)), asked(examinePath(session, root))])
    return { wantedMs: settings.timeoutMs, givenMs: session.timeoutMs, members, path }
  } finally {
    await session.close()
  }
}

/** Counts the voting servers. A standalone server names none. */
async function membersOf(session: Session): Promise<number> {
  const { data } = await session.getData('/zookeeper/config')
  return data.toString().match(/^server\.\d+=(?!.*:observer)/gm)?.length ?? 1
}

async function examinePath(session: Session, root: string): Promise<EnsemblePath | 'missing'> {
  try {
    const [creating, reading] = await Promise.all([
      shutOr(tryToMake(session, root)),
      shutOr(session.children(root)),
    ])
    const lacking: readonly PathRight[] = [
      ...(creating === 'shut' ? (['CREATE'] as const) : []),
      ...(reading === 'shut' ? (['READ'] as const) : []),
    ]
    const names = reading === 'shut' ? [] : reading.names
    return { lacking, ...(await examineNames(session, root, names)) }
  } catch (error) {
    if (error instanceof ZooKeeperError && error.code === 'NoNode') return 'missing'
    throw error
  }
}

async function examineNames(
  session: Session,
  root: string,
  names: readonly string[],
): Promise<Pick<EnsemblePath, 'foreign' | 'shut'>> {
  // What begins so is no name: it is told of processes and the like there.
  const seen = names.filter((name) => !name.startsWith('~')).slice(0, MOST)
  const kinds = await Promise.all(
    seen.map(async (part) => [part, await kindOf(session, root, part)] as const),
  )
  const those = (kind: 'foreign' | 'shut'): readonly string[] =>
    kinds.flatMap(([part, found]) => (found === kind ? [part] : []))
  return { foreign: those('foreign'), shut: those('shut') }
}

/** Tries to create a node, which ends with this session at the latest. */
async function tryToMake(session: Session, root: string): Promise<void> {
  const { path } = await session.create(`${root}/~doctor-${randomUUID()}`, Buffer.alloc(0), 'ephemeral')
  await session.delete(path)
}

/** `shut`: the user may not do so. */
async function shutOr<T>(trial: Promise<T>): Promise<T | 'shut'> {
  try {
    return await trial
  } catch (error) {
    if (error instanceof ZooKeeperError && error.code === 'NoAuth') return 'shut'
    throw error
  }
}

/** Whether the node of a name is that of a lock; `shut`: it belongs to another user. */
async function kindOf(session: Session, root: string, part: string): Promise<'ours' | 'foreign' | 'shut'> {
  try {
    const listed = await shutOr(session.children(`${root}/${part}`))
    if (listed === 'shut') return listed
    const fits = (name: string): boolean => OURS.has(name) || placeAt(`/${name}`) !== undefined
    return nameIn(part) !== undefined && listed.names.every(fits) ? 'ours' : 'foreign'
  } catch (error) {
    // One that is gone by now was empty.
    if (error instanceof ZooKeeperError && error.code === 'NoNode') return 'ours'
    throw error
  }
}

/** The answer, or why there is none. Never rejects. */
async function asked<T>(work: Promise<T>): Promise<Asked<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: whyOf(error) }
  }
}

function whyOf(error: unknown): string {
  return isError(error) ? error.message : String(error)
}
