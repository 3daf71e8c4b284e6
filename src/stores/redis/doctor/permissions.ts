/** What a user may do at one server, tried by a script that runs with the user's rights and changes nothing. */
import type { Asked, Lacking, ObjectKind } from '../../../engine/facts.js'
import { isForbidden, isUnknown } from '../clients/errors.js'
import { doctorProbe } from '../scripts.js'
import type { Ask } from './query.js'
import { commandsOf, NEEDS, YOUR_NAMES } from './requirements.js'
import { isMaker, trialOf, trialsOfMakers, verdictOf, type Verdict } from './probes.js'

/** For whom rights are tried, and under which name. */
export interface Trial {
  readonly objects: readonly ObjectKind[]
  readonly name: string
  readonly publish: 'PUBLISH' | 'SPUBLISH'
}

/** What came of it. */
export interface Rights {
  /** Only objects for which something is lacking. */
  readonly lacking: readonly Lacking[]
  /** Commands that the server does not have. */
  readonly missing: readonly string[]
}

/** Whether scripts may be run at all. What goes wrong for another reason shows when rights are tried. */
export async function mayRunScripts(ask: Ask): Promise<Asked<true>> {
  const { script } = doctorProbe
  for (const command of [['EVAL', script.source, '0'] as const, ['EVALSHA', script.sha, '0'] as const]) {
    const reply = await ask(...command)
    if ('why' in reply && (isForbidden(reply.why) || isUnknown(reply.why))) return reply
  }
  return { value: true }
}

/** The errors of a server that refuses writes from every user. */
const REFUSES_WRITES = /\b(OOM|READONLY|MISCONF|NOREPLICAS)\b/

/** Tries a write that changes nothing. Resolves to the server's error if it currently accepts no writes. */
export async function tryWrite(ask: Ask, name: string): Promise<string | undefined> {
  const trial = trialOf('set', name)
  const reply = await ask('EVAL', doctorProbe.script.source, '0', String(trial.length), ...trial)
  const answer = 'why' in reply ? reply.why : String(reply.value)
  return REFUSES_WRITES.test(answer) ? answer : undefined
}

/** Tries all that the objects need. */
export async function tryRights(ask: Ask, trial: Trial): Promise<Asked<Rights>> {
  const tried = await triedOf(ask, trial)
  if ('why' in tried) return tried
  const lacking = trial.objects.map((object) => lackingOf(object, trial.name, tried.value))
  const missing = commandsOf(trial.objects).filter((command) => tried.value.get(command) === 'missing')
  return { value: { lacking: lacking.filter(isSomething), missing } }
}

function isSomething({ commands, keys, channels }: Lacking): boolean {
  return commands.length + keys.length + channels.length > 0
}

/** The verdicts by what was tried: a command, or a word of {@link onKey} or {@link onChannel}. */
type Tried = ReadonlyMap<string, Verdict>

/** By which a key is tried: some of them may not be allowed themselves. */
const ON_KEYS = ['exists', 'get', 'pttl', 'pexpire', 'set', 'del'] as const

const onKey = (command: string, key: string): string => `${command} ${key}`
const onChannel = (channel: string): string => `publish ${channel}`

async function triedOf(ask: Ask, trial: Trial): Promise<Asked<Tried>> {
  const tried = await tryAll(ask, trialsOf(trial))
  if ('why' in tried) return tried
  const makers = commandsOf(trial.objects).filter(isMaker)
  const mayTidy = ['set', 'del'].every((command) => tried.value.get(onKey(command, trial.name)) === 'allowed')
  if (makers.length === 0 || !mayTidy) return tried
  const more = await tryAll(ask, trialsOfMakers(makers, trial.name))
  return 'why' in more ? more : { value: new Map([...tried.value, ...more.value]) }
}

function trialsOf(trial: Trial): ReadonlyMap<string, readonly string[]> {
  const trials = new Map<string, readonly string[]>()
  for (const command of commandsOf(trial.objects))
    if (!isMaker(command)) trials.set(command, trialOf(command, trial.name))
  for (const key of keysOf(trial))
    for (const command of ON_KEYS) trials.set(onKey(command, key), trialOf(command, key))
  for (const channel of channelsOf(trial))
    trials.set(onChannel(channel), [trial.publish.toLowerCase(), channel, '0'])
  return trials
}

async function tryAll(ask: Ask, trials: ReadonlyMap<string, readonly string[]>): Promise<Asked<Tried>> {
  const words = [...trials.values()].flatMap((trial) => [String(trial.length), ...trial])
  const reply = await ask('EVAL', doctorProbe.script.source, '0', ...words)
  if ('why' in reply) return reply
  try {
    const { answers } = doctorProbe.decode(reply.value)
    return { value: new Map([...trials.keys()].map((what, i) => [what, verdictOf(answers[i] ?? '')])) }
  } catch (error) {
    return { why: String(error) }
  }
}

function keysOf({ objects, name }: Trial): ReadonlySet<string> {
  return new Set([name, ...objects.flatMap((object) => NEEDS[object].keys.map(({ of }) => of(name)))])
}

function channelsOf({ objects, name }: Trial): ReadonlySet<string> {
  return new Set(objects.flatMap((object) => NEEDS[object].channels.map(({ of }) => of(name))))
}

function lackingOf(object: ObjectKind, name: string, tried: Tried): Lacking {
  const { commands, keys, channels } = NEEDS[object]
  const isShut = (key: string): boolean => ON_KEYS.some((command) => tried.get(onKey(command, key)) === 'key')
  const isMute = (channel: string): boolean =>
    ['channel', 'command'].includes(tried.get(onChannel(channel)) ?? '')
  const all = [{ pattern: YOUR_NAMES, of: (own: string) => own }, ...keys]
  return {
    object,
    commands: commands.filter((command) => tried.get(command) === 'command'),
    keys: all.filter(({ of }) => isShut(of(name))).map(({ pattern }) => pattern),
    channels: channels.filter(({ of }) => isMute(of(name))).map(({ pattern }) => pattern),
  }
}
