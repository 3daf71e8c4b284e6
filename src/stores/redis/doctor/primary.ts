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
import { withReplyTimeout } from '../errors.js'
import { SHARDED_PUBSUB_PROBE } from '../topology.js'
import { createQuery, messageOf, readClock, type ServerQuery } from './query.js'
import { requiredCommands, ACL_REQUIREMENTS } from './requirements.js'
import { collectReplicaFacts } from './replica.js'
import { probeScripting, probePermissions, probeWrite, type PermissionReport } from './permissions.js'

/** What is asked of a server. */
export interface PrimaryProbeOptions {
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
const SCRIPTING_COMMANDS = ['eval', 'evalsha'] as const

/** Asks one server; never rejects. One that does not answer the first question is asked no other. */
export async function collectPrimaryFacts(
  adapter: ClientPort,
  options: PrimaryProbeOptions,
): Promise<PrimaryFacts | SilentServer> {
  const { address, clock, limitMs } = options
  const query = createQuery((command) => withReplyTimeout(limitMs, adapter.askAt(address, command)))
  try {
    await withReplyTimeout(limitMs, adapter.askAt(address, ['TIME']))
  } catch (error) {
    // A refusal is an answer, too.
    if (!(error instanceof PortError) || error.kind !== 'refused') return { address, down: messageOf(error) }
  }
  const reading = await readClock(query, clock)
  const facts = await queryFacts(query, options, reading)
  const replicas = 'value' in facts.info ? await collectReplicaFacts(adapter, facts.info.value, options) : []
  return { ...facts, replicas }
}

type FactsWithoutReplicas = Omit<PrimaryFacts, 'replicas'>

async function queryFacts(
  query: ServerQuery,
  options: PrimaryProbeOptions,
  clock: Asked<ClockReading>,
): Promise<FactsWithoutReplicas> {
  const { address, objects, name, database } = options
  const [info, settings, unknownCommands, user, scripts, wait, selected, sharded, cluster] =
    await Promise.all([
      query('INFO').then(toFields),
      Promise.all(
        SETTINGS.map(async (setting) => [setting, toSetting(await query('CONFIG', 'GET', setting))] as const),
      ),
      findUnknownCommands(query, objects),
      query('ACL', 'WHOAMI'),
      probeScripting(query),
      query('WAIT', '0', '1').then(toSuccess),
      // A client that was not allowed to may have stayed in database 0 without a word.
      database === 0 ? ({ value: true } as const) : query('SELECT', String(database)).then(toSuccess),
      query(...SHARDED_PUBSUB_PROBE),
      query('CLUSTER', 'INFO').then(toFields),
    ])
  const permissions =
    'why' in scripts || name === undefined
      ? { why: 'why' in scripts ? scripts.why : 'no name of its slots was found' }
      : await probePermissions(query, { objects, name, publish: options.sharded ? 'SPUBLISH' : 'PUBLISH' })
  return {
    address,
    info,
    settings: new Map(settings),
    clock,
    missing: mergeMissingCommands(objects, unknownCommands, permissions),
    user: 'value' in user && typeof user.value === 'string' ? user.value : undefined,
    scripts,
    database: selected,
    lacking: 'why' in permissions ? permissions : { value: permissions.value.lacking },
    writeRefusal: 'why' in info && name !== undefined ? await probeWrite(query, name) : undefined,
    wait,
    sharded: toShardedSupport(sharded),
    cluster,
  }
}

/** The commands that the server does not know by its own list. */
async function findUnknownCommands(
  query: ServerQuery,
  objects: readonly ObjectKind[],
): Promise<Asked<readonly string[]>> {
  const commands = [...SCRIPTING_COMMANDS, ...requiredCommands(objects), 'publish', 'subscribe']
  const reply = await query('COMMAND', 'INFO', ...commands)
  if ('why' in reply) return reply
  if (!Array.isArray(reply.value)) return { why: 'an answer that is no list' }
  const known = reply.value as readonly RawReply[]
  return { value: commands.filter((_, i) => isEmpty(known[i] ?? null)) }
}

/** Where the list may not be seen, trying tells of those that scripts need. */
function mergeMissingCommands(
  objects: readonly ObjectKind[],
  unknownCommands: Asked<readonly string[]>,
  permissions: Asked<PermissionReport>,
): PrimaryFacts['missing'] {
  if ('why' in unknownCommands && 'why' in permissions) return unknownCommands
  const probed = 'value' in permissions ? permissions.value.missing : []
  const all = new Set(['value' in unknownCommands ? unknownCommands.value : [], probed].flat())
  return { value: new Map([...all].map((command) => [command, objectsRequiring(command, objects)])) }
}

function isEmpty(entry: RawReply): boolean {
  return entry === null || (Array.isArray(entry) && entry.length === 0)
}

function objectsRequiring(command: string, objects: readonly ObjectKind[]): readonly ObjectKind[] {
  const requiring = objects.filter((object) => ACL_REQUIREMENTS[object].commands.includes(command))
  return requiring.length > 0 ? requiring : objects
}

function toFields(reply: Asked<RawReply>): Asked<Fields> {
  if ('why' in reply) return reply
  const value = fieldsIn(reply.value)
  return value.size === 0 ? { why: 'an answer without a field' } : { value }
}

function toSetting(reply: Asked<RawReply>): Asked<string> {
  if ('why' in reply) return reply
  const value = settingIn(reply.value)
  return value === undefined ? { why: 'no setting of that name' } : { value }
}

function toSuccess(reply: Asked<RawReply>): Asked<true> {
  return 'why' in reply ? reply : { value: true }
}

/** An unknown command means "no". A forbidden command or a time-out leaves the question open. */
function toShardedSupport(reply: Asked<RawReply>): Asked<boolean> {
  if ('value' in reply) return { value: true }
  return isUnknown(reply.why) ? { value: false } : reply
}
