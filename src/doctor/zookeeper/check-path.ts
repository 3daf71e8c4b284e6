/** Checks the existence, permissions and children of the locks' parent node. */
import type { ProbeResult, RootNodeFacts, TestLockFailure } from '../../engine/facts.ts'
import type { FindingFactory, Finding } from '../finding.ts'
import { MOVE_ADVICE } from '../remedies.ts'

const MAX_LISTED_NAMES = 5
const MAX_NAME_LENGTH = 60

/** Checks that the lock path exists, can be listed, and contains only locks that this user can access. */
export function checkPath(
  path: string,
  pathProbe: ProbeResult<RootNodeFacts>,
  finding: FindingFactory,
): readonly Finding[] {
  if ('why' in pathProbe)
    return [
      finding('note', 'not-told', {
        what: `The nodes below ${path} could not be read: ${pathProbe.why.replace(/\.$/, '')}.`,
        consequence: 'the path was not checked.',
        remedy: 'run the doctor again.',
      }),
    ]
  if (pathProbe.value === 'missing') return [missingPathFinding(path, finding)]
  if (pathProbe.value === 'unreadable') return [missingPermissionFinding(path, 'READ', finding)]
  if (pathProbe.value === 'too-large') return [tooManyNodesFinding(path, finding)]
  const { unrelated, denied } = pathProbe.value
  return [
    ...(denied.length > 0 ? [deniedNodesFinding(path, denied, finding)] : []),
    ...(unrelated.length > 0 ? [unrelatedNodesFinding(path, unrelated, finding)] : []),
  ]
}

/**
 * Creates the error finding for when the doctor tried to create a test lock, and ZooKeeper refused or failed.
 */
export function trialFailureFinding(
  { kind, parent, why }: TestLockFailure,
  finding: FindingFactory,
): Finding {
  if (kind === 'acl') return missingPermissionFinding(parent, 'CREATE', finding)
  if (kind === 'quota')
    return finding('error', 'path-quota', {
      what: `A trial lock below ${parent} was refused with QuotaExceeded.`,
      consequence: 'locks cannot be acquired until nodes are removed.',
      remedy:
        'raise the hard quota of this path or its ancestor (listquota and setquota in zkCli.sh). A lock needs two nodes, and one more for each waiter.',
    })
  return finding('error', 'trial-failed', {
    what: `A trial lock below ${parent} failed: ${why.replace(/\.$/, '')}.`,
    consequence: 'real locks are likely to fail in the same way.',
    remedy: 'fix the cause; the server log may have details. After a lost connection, run the doctor again.',
  })
}

function missingPathFinding(path: string, finding: FindingFactory): Finding {
  return finding('note', 'path-missing', {
    what: `${path} does not exist.`,
    consequence: 'no program holds a lock there. The next lock creates the path, if the ACL allows it.',
    remedy: 'if you expected locks there, check the path in the address.',
  })
}

function missingPermissionFinding(
  path: string,
  permission: 'CREATE' | 'READ',
  finding: FindingFactory,
): Finding {
  return finding('error', 'path-rights', {
    what: `The user lacks a permission on ${path}: ${permission}. The server answered NoAuth.`,
    consequence:
      permission === 'CREATE'
        ? 'a lock cannot be acquired unless its znode already exists.'
        : 'connect() and holdfast.locks() fail.',
    remedy: `Use setAcl to grant the user in the address all permissions (crdwa) on ${path}, or log in as the owner of the path. setAcl replaces the whole list, so repeat the entries that getAcl shows.`,
  })
}

function tooManyNodesFinding(path: string, finding: FindingFactory): Finding {
  return finding('warning', 'path-too-large', {
    what: `The list of nodes below ${path} exceeds 16 MB.`,
    consequence:
      'holdfast.locks() fails, and so do Java clients that list this path with the default jute.maxbuffer. Locks still work.',
    remedy:
      'use fewer distinct lock names, or raise znode.container.maxPerMinute so that the servers remove unused nodes faster.',
  })
}

function deniedNodesFinding(path: string, names: readonly string[], finding: FindingFactory): Finding {
  return finding('error', 'path-rights', {
    what: `The ACLs of these nodes below ${path} deny access to this user: ${formatNames(names)}.`,
    consequence: 'these locks cannot be acquired.',
    remedy:
      "use one login for all programs that share locks, or remove acl: 'creator' from all of them. Existing nodes keep their ACL until you change it with setAcl.",
  })
}

function unrelatedNodesFinding(path: string, names: readonly string[], finding: FindingFactory): Finding {
  return finding('warning', 'path-foreign', {
    what: `These nodes below ${path} are not locks: ${formatNames(names)}.`,
    consequence:
      'locks with these names cannot be acquired, and the program that created these nodes may treat Holdfast’s nodes as its own.',
    remedy: `end the address with a path that only locks use, such as /locks. ${MOVE_ADVICE}`,
  })
}

/** Formats node names for a finding. They come from other programs, so they are quoted and truncated. */
function formatNames(names: readonly string[]): string {
  const shownNames = names.slice(0, MAX_LISTED_NAMES).map((name) => {
    const isLong = name.length > MAX_NAME_LENGTH
    return JSON.stringify(isLong ? `${name.slice(0, MAX_NAME_LENGTH)}…` : name)
  })
  const omittedCount = names.length - shownNames.length
  return shownNames.join(', ') + (omittedCount > 0 ? ` and ${String(omittedCount)} more` : '')
}
