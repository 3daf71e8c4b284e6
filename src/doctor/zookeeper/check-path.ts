/** Checks the existence, permissions and children of the locks' parent node. */
import type { ProbeResult, EnsemblePath, TrialFailure } from '../../engine/facts.js'
import type { Find, Finding } from '../finding.js'

const MOST_NAMES = 5
const LONGEST_NAME = 60

/** Judges the root node and its children. */
export function judgePath(path: string, found: ProbeResult<EnsemblePath>, find: Find): readonly Finding[] {
  if ('why' in found)
    return [
      find('note', 'not-told', {
        what: `The nodes below ${path} could not be read: ${found.why.replace(/\.$/, '')}.`,
        consequence: 'the path was not checked.',
        remedy: 'run the doctor again.',
      }),
    ]
  if (found.value === 'missing') return [missing(path, find)]
  if (found.value === 'unreadable') return [lacks(path, 'READ', find)]
  if (found.value === 'too-large') return [tooLarge(path, find)]
  const { unrelated: foreign, denied: shut } = found.value
  return [
    ...(shut.length > 0 ? [closed(path, shut, find)] : []),
    ...(foreign.length > 0 ? [strange(path, foreign, find)] : []),
  ]
}

/** Reports a failed trial lock, which is always an error. */
export function judgeTrial({ kind, parent, why }: TrialFailure, find: Find): Finding {
  if (kind === 'acl') return lacks(parent, 'CREATE', find)
  if (kind === 'quota')
    return find('error', 'path-quota', {
      what: `A trial lock below ${parent} was refused with QuotaExceeded.`,
      consequence: 'locks cannot be acquired until nodes are removed.',
      remedy:
        'raise the hard quota of this path or its ancestor (listquota and setquota in zkCli.sh). A lock needs two nodes, and one more for each waiter.',
    })
  return find('error', 'trial-failed', {
    what: `A trial lock below ${parent} failed: ${why.replace(/\.$/, '')}.`,
    consequence: 'real locks are likely to fail in the same way.',
    remedy:
      'remove that cause; the server log may have details. After a lost connection, run the doctor again.',
  })
}

function missing(path: string, find: Find): Finding {
  return find('note', 'path-missing', {
    what: `${path} does not exist.`,
    consequence: 'no program holds a lock there. The next lock creates the path, if the ACL allows it.',
    remedy: 'if you expected locks there, check the path in the address.',
  })
}

function lacks(path: string, permission: 'CREATE' | 'READ', find: Find): Finding {
  return find('error', 'path-rights', {
    what: `The user lacks rights on ${path}: ${permission}. The server answered NoAuth.`,
    consequence:
      permission === 'CREATE'
        ? 'locks that have no node yet cannot be acquired.'
        : 'Holdfast.connect() and holdfast.locks() fail.',
    remedy: `setAcl ${path} with crdwa for the user in the address, or log in as the owner of the path.`,
  })
}

function tooLarge(path: string, find: Find): Finding {
  return find('warning', 'path-too-large', {
    what: `The list of nodes below ${path} exceeds 16 MB.`,
    consequence:
      'holdfast.locks() fails, and so do Java clients that list it with the default jute.maxbuffer. Locks still work.',
    remedy:
      'use fewer distinct lock names, or raise znode.container.maxPerMinute so that the servers remove unused ones faster.',
  })
}

function closed(path: string, names: readonly string[], find: Find): Finding {
  return find('error', 'path-rights', {
    what: `Nodes below ${path} belong to another user, who shares them with nobody: ${listed(names)}.`,
    consequence: 'these locks cannot be acquired.',
    remedy: "use one login for all programs that share locks, or remove acl: 'creator' from all of them.",
  })
}

function strange(path: string, names: readonly string[], find: Find): Finding {
  return find('warning', 'path-foreign', {
    what: `Below ${path} are nodes that are not locks: ${listed(names)}.`,
    consequence:
      'locks with these names cannot be acquired, and the other program may mistake lock nodes for its own.',
    remedy: 'give the locks a path of their own in the address, such as /locks.',
  })
}

/** Quotes and truncates node names, which other programs wrote. */
function listed(names: readonly string[]): string {
  const shown = names.slice(0, MOST_NAMES).map((name) => {
    const isLong = name.length > LONGEST_NAME
    return JSON.stringify(isLong ? `${name.slice(0, LONGEST_NAME)}…` : name)
  })
  const more = names.length - shown.length
  return shown.join(', ') + (more > 0 ? ` and ${String(more)} more` : '')
}
