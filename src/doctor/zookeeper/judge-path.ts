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
        what: `What is below ${path} could not be seen: ${found.why.replace(/\.$/, '')}.`,
        consequence: 'nothing can be said of that.',
        remedy: 'ask again.',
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
    consequence: 'no lock can be acquired that has no node yet.',
    remedy: `create ${path} with zkCli.sh, or start this process anew, which makes it.`,
  })
}

function lacks(path: string, lacking: readonly string[], find: Find): Finding {
  return find('error', 'path-rights', {
    what: `The user lacks rights on ${path}: ${lacking.join(', ')}.`,
    consequence: lacking.includes('CREATE')
      ? 'no lock can be acquired that has no node yet.'
      : 'holdfast.locks() finds nothing.',
    remedy: `setAcl ${path} with crdwa for the user of the address, or log in as the one to whom it belongs.`,
  })
}

function closed(path: string, names: readonly string[], find: Find): Finding {
  return find('error', 'path-rights', {
    what: `Nodes below ${path} belong to another user, who shares them with nobody: ${listed(names)}.`,
    consequence: 'these locks cannot be acquired.',
    remedy: "let all programs that share locks log in as one user, or none use acl: 'creator'.",
  })
}

function strange(path: string, names: readonly string[], find: Find): Finding {
  return find('warning', 'path-foreign', {
    what: `Below ${path} are nodes that are no locks: ${listed(names)}.`,
    consequence:
      'locks of these names cannot be had, and the other program may take those of locks for its own.',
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
