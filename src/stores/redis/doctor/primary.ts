/** What one server says of itself. */
import type { Clock } from '../../../util/clock.js'
import type {
  Asked,
  ClockReading,
  Fields,
  ObjectKind,
  PrimaryFacts,
  SilentServer,
} from '../../../engine/facts.js'
import { isUnknown } from '../clients/errors.js'
import { PortError, type ClientPort, type RawReply } from '../clients/adapter.js'
import { fieldsIn, settingIn } from '../clients/replies.js'
import { bounded } from '../errors.js'
import { SHARDED_PROBE } from '../topology.js'
import { asking, messageOf, readClock, type Ask } from './query.js'
import { commandsOf, NEEDS } from './requirements.js'
import { examineReplicas } from './replica.js'
import { mayRunScripts, tryRights, tryWrite, type Rights } from './permissions.js'

/** What is asked of a server. */
export interface PrimaryOrder {
  readonly address: string
  readonly objects: readonly ObjectKind[]
  /** A name of its slots under which rights can be tried; undefined: none was found. */
  readonly name: string | undefined
  readonly limitMs: number
  readonly clock: Clock
  /** The database that the client has selected. */
  readonly database: number
  /** Messages go by slot. */
  readonly sharded: boolean
}

const SETTINGS = ['save', 'appendfsync', 'min-replicas-to-write', 'notify-keyspace-events'] as const
/** What every object needs, besides the commands of its scripts and what tells of a release. */
const SCRIPTING = ['eval', 'evalsha'] as const

/** Asks one server; never rejects. One that does not answer the first question is asked no other. */
export async function examinePrimary(
  port: ClientPort,
  order: PrimaryOrder,
): Promise<PrimaryFacts | SilentServer> {
  const { address, clock, limitMs } = order
  const ask = asking((command) => bounded(limitMs, port.askAt(address, command)))
  try {
    await bounded(limitMs, port.askAt(address, ['TIME']))
  } catch (error) {
    // A refusal is an answer, too.
    if (!(error instanceof PortError) || error.kind !== 'refused') return { address, down: messageOf(error) }
  }
  const reading = await readClock(ask, clock)
  const facts = await factsOf(ask, order, reading)
  const replicas = 'value' in facts.info ? await examineReplicas(port, facts.info.value, order) : []
  return { ...facts, replicas }
}

type OwnFacts = Omit<PrimaryFacts, 'replicas'>

async function factsOf(ask: Ask, order: PrimaryOrder, clock: Asked<ClockReading>): Promise<OwnFacts> {
  const { address, objects, name, database } = order
  const [info, settings, listed, user, scripts, wait, selected, sharded, cluster] = await Promise.all([
    ask('INFO').then(fieldsOf),
    Promise.all(
      SETTINGS.map(async (setting) => [setting, settingOf(await ask('CONFIG', 'GET', setting))] as const),
    ),
    unlisted(ask, objects),
    ask('ACL', 'WHOAMI'),
    mayRunScripts(ask),
    ask('WAIT', '0', '1').then(confirmed),
    // A client that was not allowed to may have stayed in database 0 without a word.
    database === 0 ? ({ value: true } as const) : ask('SELECT', String(database)).then(confirmed),
    ask(...SHARDED_PROBE),
    ask('CLUSTER', 'INFO').then(fieldsOf),
  ])
  const rights =
    'why' in scripts || name === undefined
      ? { why: 'why' in scripts ? scripts.why : 'no name of its slots was found' }
      : await tryRights(ask, { objects, name, publish: order.sharded ? 'SPUBLISH' : 'PUBLISH' })
  return {
    address,
    info,
    settings: new Map(settings),
    clock,
    missing: missingBy(objects, listed, rights),
    user: 'value' in user && typeof user.value === 'string' ? user.value : undefined,
    scripts,
    database: selected,
    lacking: 'why' in rights ? rights : { value: rights.value.lacking },
    writeRefusal: 'why' in info && name !== undefined ? await tryWrite(ask, name) : undefined,
    wait,
    sharded: shardedOf(sharded),
    cluster,
  }
}

/** The commands that the server does not know by its own list. */
async function unlisted(ask: Ask, objects: readonly ObjectKind[]): Promise<Asked<readonly string[]>> {
  const commands = [...SCRIPTING, ...commandsOf(objects), 'publish', 'subscribe']
  const reply = await ask('COMMAND', 'INFO', ...commands)
  if ('why' in reply) return reply
  if (!Array.isArray(reply.value)) return { why: 'an answer that is no list' }
  const known = reply.value as readonly RawReply[]
  return { value: commands.filter((_, i) => isEmpty(known[i] ?? null)) }
}

/** Where the list may not be seen, trying tells of those that scripts need. */
function missingBy(
  objects: readonly ObjectKind[],
  listed: Asked<readonly string[]>,
  rights: Asked<Rights>,
): PrimaryFacts['missing'] {
  if ('why' in listed && 'why' in rights) return listed
  const tried = 'value' in rights ? rights.value.missing : []
  const all = new Set(['value' in listed ? listed.value : [], tried].flat())
  return { value: new Map([...all].map((command) => [command, neededBy(command, objects)])) }
}

function isEmpty(entry: RawReply): boolean {
  return entry === null || (Array.isArray(entry) && entry.length === 0)
}

function neededBy(command: string, objects: readonly ObjectKind[]): readonly ObjectKind[] {
  const own = objects.filter((object) => NEEDS[object].commands.includes(command))
  return own.length > 0 ? own : objects
}

function fieldsOf(reply: Asked<RawReply>): Asked<Fields> {
  if ('why' in reply) return reply
  const value = fieldsIn(reply.value)
  return value.size === 0 ? { why: 'an answer without a field' } : { value }
}

function settingOf(reply: Asked<RawReply>): Asked<string> {
  if ('why' in reply) return reply
  const value = settingIn(reply.value)
  return value === undefined ? { why: 'no setting of that name' } : { value }
}

function confirmed(reply: Asked<RawReply>): Asked<true> {
  return 'why' in reply ? reply : { value: true }
}

/** An unknown command means "no". A forbidden command or a time-out leaves the question open. */
function shardedOf(reply: Asked<RawReply>): Asked<boolean> {
  if ('value' in reply) return { value: true }
  return isUnknown(reply.why) ? { value: false } : reply
}
