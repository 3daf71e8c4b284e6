/** Checks for missing permissions and commands. */
import type { MissingPermissions, PrimaryFacts } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { KEEP_ACL_ADVICE } from '../remedies.ts'

/**
 * Checks the Redis user's ACL permissions. A missing permission is normally a warning. It is an error if the
 * caller listed the types of lock in use with the `objects` option (`objectsExplicit`).
 */
export function checkPermissions(
  primary: PrimaryFacts,
  objectsExplicit: boolean,
  finding: FindingFactory,
): readonly Finding[] {
  const { scripts, database, missingPermissions, user = 'The user' } = primary
  if ('why' in scripts) return [scriptsDeniedFinding(scripts.why, finding)]
  const databaseFindings = 'why' in database ? [selectDeniedFinding(database.why, finding)] : []
  if ('why' in missingPermissions) return databaseFindings
  const permissionFindings = missingPermissions.value.flatMap((entry) => [
    ...(entry.commands.length + entry.keys.length > 0
      ? [missingPermissionsFinding(entry, { user, objectsExplicit }, finding)]
      : []),
    ...(entry.channels.length > 0 ? [channelDeniedFinding(entry, user, finding)] : []),
  ])
  return [...databaseFindings, ...permissionFindings]
}

function selectDeniedFinding(reason: string, finding: FindingFactory): Finding {
  return finding('error', 'acl-database', {
    what: `The client cannot select its database: ${reason}`,
    consequence:
      'Holdfast refuses every call, because the client would otherwise take its locks in database 0.',
    remedy: 'grant the user +select, or give all programs a database that the server has.',
  })
}

function scriptsDeniedFinding(reason: string, finding: FindingFactory): Finding {
  return finding('error', 'acl-scripts', {
    what: `Scripts cannot be run: ${reason}`,
    consequence: 'Holdfast does not work, because its operations run as scripts.',
    remedy: 'grant the user +eval and +evalsha.',
  })
}

const NAME_OPTION_ADVICE =
  ' Or, if your ACL allows only certain names, set the name option of the doctor to an allowed name.'

function missingPermissionsFinding(
  { object, commands, keys }: MissingPermissions,
  { user, objectsExplicit }: { readonly user: string; readonly objectsExplicit: boolean },
  finding: FindingFactory,
): Finding {
  const deniedItemTexts = [labelledList('commands', commands), labelledList('keys', keys)].filter(
    (part) => part !== '',
  )
  const aclRules = [...commands.map((command) => `+${command}`), ...keys.map((key) => `~${key}`)]
  return finding(objectsExplicit ? 'error' : 'warning', 'acl-object', {
    what: `${user} lacks permissions for ${object}: ${deniedItemTexts.join('; ')}.`,
    consequence: OPTIONAL_FEATURE_CONSEQUENCES[object] ?? defaultConsequence(object),
    remedy: `ACL SETUSER … ${aclRules.join(' ')}. ${KEEP_ACL_ADVICE}${keys.includes('<your names>') ? NAME_OPTION_ADVICE : ''}`,
  })
}

/**
 * The consequences to report for missing permissions that affect only an optional feature, not locking
 * itself.
 */
const OPTIONAL_FEATURE_CONSEQUENCES: Readonly<Partial<Record<string, string>>> = {
  identity: 'other processes see only the owner id of a lock, not which process holds it.',
  once: 'holdfast.once() and the cron coordinator fail.',
  locks: 'holdfast.locks() fails or returns incomplete results.',
}

function defaultConsequence(objectKind: string): string {
  return `without these permissions a ${objectKind} fails (UnavailableError with NOPERM), and the error may appear only when it is released or renewed.`
}

function channelDeniedFinding(
  { object, channels }: MissingPermissions,
  user: string,
  finding: FindingFactory,
): Finding {
  return finding('warning', 'acl-channel', {
    what: `${user} may not publish on the channels for ${object}: ${channels.join(', ')}.`,
    consequence: `waiters are not notified when a ${object} is released: they poll, and can be seconds late.`,
    remedy: `ACL SETUSER … +publish +subscribe +unsubscribe (in a cluster also +spublish +ssubscribe +sunsubscribe). Unless the user has &*, add ${channels.map((channel) => `&${channel}`).join(' ')} too. ${KEEP_ACL_ADVICE}`,
  })
}

function labelledList(label: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `${label} ${items.join(' ')}`
}

/** Reports required commands that the server does not have. */
export function checkMissingCommands(
  { missingCommands: missing }: PrimaryFacts,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in missing || missing.value.size === 0) return []
  const affectedFeatures = [...new Set([...missing.value.values()].flat())]
  return [
    finding('error', 'command-missing', {
      what: `The server lacks these commands: ${[...missing.value.keys()].join(', ')}.`,
      consequence: `these features do not work: ${affectedFeatures.join(', ')}.`,
      remedy:
        'use a server that has them (Redis 7.0 or Valkey 8.0 or later), or remove the rename-command settings for them.',
    }),
  ]
}
