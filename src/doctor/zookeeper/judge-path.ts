/** Checks the existence, permissions and children of the locks' parent node. */
import type { Asked, EnsemblePath } from '../../engine/examination.js'
import type { Find, Finding } from '../finding.js'

const MOST_NAMES = 5
const LONGEST_NAME = 60

/** Judges the path of the address. */
export function judgePath(
  path: string,
  found: Asked<EnsemblePath | 'missing'>,
  find: Find,
): readonly Finding[] {
  if ('why' in found)
    return [
      find('note', 'not-told', {
        what: `The nodes below ${path} could not be read: ${found.why.replace(/\.$/, '')}.`,
        consequence: 'the path was not checked.',
        remedy: 'run the doctor again.',
      }),
    ]
  if (found.value === 'missing') return [missing(path, find)]
  const { lacking, foreign, shut } = found.value
  return [
    ...(lacking.length > 0 ? [lacks(path, lacking, find)] : []),
    ...(shut.length > 0 ? [closed(path, shut, find)] : []),
    ...(foreign.length > 0 ? [strange(path, foreign, find)] : []),
  ]
}

function missing(path: string, find: Find): Finding {
  return find('error', 'path-missing', {
    what: `${path} is not there: somebody has removed it since this process connected.`,
    consequence: 'locks that have no node yet cannot be acquired.',
    remedy: `create ${path} with zkCli.sh, or restart this process, which creates it.`,
  })
}

function lacks(path: string, lacking: readonly string[], find: Find): Finding {
  return find('error', 'path-rights', {
    what: `The user lacks rights on ${path}: ${lacking.join(', ')}.`,
    consequence: lacking.includes('CREATE')
      ? 'locks that have no node yet cannot be acquired.'
      : 'holdfast.locks() finds nothing.',
    remedy: `setAcl ${path} with crdwa for the user in the address, or log in as the owner of the path.`,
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
