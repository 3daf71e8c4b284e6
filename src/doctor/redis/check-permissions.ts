/** Checks for missing permissions and commands. */
import type { MissingPermissions, PrimaryFacts } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

/** Checks ACL permissions. `named`: the caller listed the objects, so they are known to be in use. */
export function judgeRights(primary: PrimaryFacts, named: boolean, find: Find): readonly Finding[] {
  const { scripts, database, missingPermissions: lacking, user = 'The user' } = primary
  if ('why' in scripts) return [noScripts(scripts.why, find)]
  const elsewhere = 'why' in database ? [wrongDatabase(database.why, find)] : []
  if ('why' in lacking) return elsewhere
  const missing = lacking.value.flatMap((entry) => [
    ...(entry.commands.length + entry.keys.length > 0 ? [objectShut(entry, { user, named }, find)] : []),
    ...(entry.channels.length > 0 ? [channelShut(entry, user, find)] : []),
  ])
  return [...elsewhere, ...missing]
}

function wrongDatabase(why: string, find: Find): Finding {
  return find('error', 'acl-database', {
    what: `The client cannot select its database: ${why}`,
    consequence:
      'some clients silently stay in database 0: locks are taken there, and others hold the same ones in the right database.',
    remedy: 'allow the user +select.',
  })
}

function noScripts(why: string, find: Find): Finding {
  return find('error', 'acl-scripts', {
    what: `Scripts cannot be run: ${why}`,
    consequence: 'every operation on every object is a script: nothing works.',
    remedy: 'allow the user +eval and +evalsha.',
  })
}

const OTHER_NAMES = '; or give the option name, if your ACL covers names other than the one tested'

function objectShut(
  { object, commands, keys }: MissingPermissions,
  { user, named }: { readonly user: string; readonly named: boolean },
  find: Find,
): Finding {
  const parts = [list('commands', commands), list('keys', keys)].filter((part) => part !== '')
  const rules = [...commands.map((command) => `+${command}`), ...keys.map((key) => `~${key}`)]
  return find(named ? 'error' : 'warning', 'acl-object', {
    what: `${user} may not, for ${object}: ${parts.join('; ')}.`,
    consequence: WITHOUT[object] ?? failing(object),
    remedy: `ACL SETUSER … ${rules.join(' ')}${keys.includes('<your names>') ? OTHER_NAMES : ''}.`,
  })
}

/** Consequences of missing permissions that do not break locks. */
const WITHOUT: Readonly<Partial<Record<string, string>>> = {
  identity: 'others cannot see which process holds a lock, only its owner id.',
  locks: 'holdfast.locks() fails, or shows less.',
}

function failing(object: string): string {
  return `without these permissions a ${object} fails (UnavailableError with NOPERM), perhaps only at its release or renewal.`
}

function channelShut({ object, channels }: MissingPermissions, user: string, find: Find): Finding {
  return find('warning', 'acl-channel', {
    what: `${user} may not publish, for ${object}: ${channels.join(', ')}.`,
    consequence: `nobody is notified when a ${object} is released: waiters poll, and can be seconds late.`,
    remedy: `ACL SETUSER … +publish +subscribe +unsubscribe ${channels.map((channel) => `&${channel}`).join(' ')} (in a cluster also +spublish +ssubscribe +sunsubscribe).`,
  })
}

function list(what: string, items: readonly string[]): string {
  return items.length === 0 ? '' : `${what} ${items.join(' ')}`
}

/** Judges the commands that the server does not have. */
export function judgeCommands({ missingCommands: missing }: PrimaryFacts, find: Find): readonly Finding[] {
  if ('why' in missing || missing.value.size === 0) return []
  const objects = [...new Set([...missing.value.values()].flat())]
  return [
    find('error', 'command-missing', {
      what: `The server does not have: ${[...missing.value.keys()].join(', ')}.`,
      consequence: `these do not work: ${objects.join(', ')}.`,
      remedy:
        'use a server that has them (Redis 7.0 or Valkey 8.0 or later), or undo their renaming (rename-command).',
    }),
  ]
}
