/** Checks for missing permissions and commands. */
import type { MissingPermissions, PrimaryFacts } from '../../engine/facts.js'
import type { FindingFactory, Finding } from '../finding.js'

/** Checks ACL permissions. `named`: the caller listed the objects, so they are known to be in use. */
export function checkPermissions(
  primary: PrimaryFacts,
  objectsExplicit: boolean,
  finding: FindingFactory,
): readonly Finding[] {
  const { scripts, database, missingPermissions, user = 'The user' } = primary
  if ('why' in scripts) return [scriptsDenied(scripts.why, finding)]
  const databaseFindings = 'why' in database ? [selectDenied(database.why, finding)] : []
  if ('why' in missingPermissions) return databaseFindings
  const missing = missingPermissions.value.flatMap((entry) => [
    ...(entry.commands.length + entry.keys.length > 0
      ? [objectDenied(entry, { user, objectsExplicit }, finding)]
      : []),
    ...(entry.channels.length > 0 ? [channelDenied(entry, user, finding)] : []),
  ])
  return [...databaseFindings, ...missing]
}

function selectDenied(why: string, finding: FindingFactory): Finding {
  return finding('error', 'acl-database', {
    what: `The client cannot select its database: ${why}`,
    consequence:
      'some clients silently stay in database 0: locks are taken there, and others hold the same ones in the right database.',
    remedy: 'allow the user +select.',
  })
}

function scriptsDenied(why: string, finding: FindingFactory): Finding {
  return finding('error', 'acl-scripts', {
    what: `Scripts cannot be run: ${why}`,
    consequence: 'every operation on every object is a script: nothing works.',
    remedy: 'allow the user +eval and +evalsha.',
  })
}

const NAME_OPTION_ADVICE = '; or give the option name, if your ACL covers names other than the one tested'

function objectDenied(
  { object, commands, keys }: MissingPermissions,
  { user, objectsExplicit }: { readonly user: string; readonly objectsExplicit: boolean },
  finding: FindingFactory,
): Finding {
  const parts = [labelledList('commands', commands), labelledList('keys', keys)].filter((part) => part !== '')
  const rules = [...commands.map((command) => `+${command}`), ...keys.map((key) => `~${key}`)]
  return finding(objectsExplicit ? 'error' : 'warning', 'acl-object', {
    what: `${user} may not, for ${object}: ${parts.join('; ')}.`,
    consequence: MINOR_CONSEQUENCES[object] ?? defaultConsequence(object),
    remedy: `ACL SETUSER … ${rules.join(' ')}${keys.includes('<your names>') ? NAME_OPTION_ADVICE : ''}.`,
  })
}

/** Consequences of missing permissions that do not break locks. */
const MINOR_CONSEQUENCES: Readonly<Partial<Record<string, string>>> = {
  identity: 'others cannot see which process holds a lock, only its owner id.',
  locks: 'holdfast.locks() fails, or shows less.',
}

function defaultConsequence(object: string): string {
  return `without these permissions a ${object} fails (UnavailableError with NOPERM), perhaps only at its release or renewal.`
}

function channelDenied(
  { object, channels }: MissingPermissions,
  user: string,
  finding: FindingFactory,
): Finding {
  return finding('warning', 'acl-channel', {
    what: `${user} may not publish, for ${object}: ${channels.join(', ')}.`,
    consequence: `nobody is notified when a ${object} is released: waiters poll, and can be seconds late.`,
    remedy: `ACL SETUSER … +publish +subscribe +unsubscribe ${channels.map((channel) => `&${channel}`).join(' ')} (in a cluster also +spublish +ssubscribe +sunsubscribe).`,
  })
}

function labelledList(what: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `${what} ${items.join(' ')}`
}

/** Judges the commands that the server does not have. */
export function checkMissingCommands(
  { missingCommands: missing }: PrimaryFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in missing || missing.value.size === 0) return []
  const objects = [...new Set([...missing.value.values()].flat())]
  return [
    finding('error', 'command-missing', {
      what: `The server does not have: ${[...missing.value.keys()].join(', ')}.`,
      consequence: `these do not work: ${objects.join(', ')}.`,
      remedy:
        'use a server that has them (Redis 7.0 or Valkey 8.0 or later), or undo their renaming (rename-command).',
    }),
  ]
}
