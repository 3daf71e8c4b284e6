// Loaders of env files differ in what they remove: `docker --env-file` keeps quotes and trailing comments, a
// shell keeps carriage returns, and `node --env-file` keeps a byte order mark in the first name.
import { quoted } from './output/text.js'

const VARIABLES = ['HOLDFAST_URL', 'HOLDFAST_PREFIX', 'HOLDFAST_TABLE']

const INVISIBLE = [/[\p{Cc}\p{Cf}]/u, 'an invisible character'] as const
const LEFTOVERS = [
  [/\r/, 'a carriage return (Windows line ending)'],
  INVISIBLE,
  [/^["'`‘“„]|["'`’”]$/, 'quotes'],
  [/\s#/, 'a comment'],
  [/^\s|\s$/, 'leading or trailing white space'],
] as const

/** Removes white space and quotes around `HOLDFAST_TABLE`, except the double quotes that an SQL name needs. */
export function cleanTable(value: string): string | undefined {
  const table = value.trim().replace(/^'(.*)'$|^"([\w.]*)"$/, '$1$2')
  return table === '' ? undefined : table
}

/**
 * Returns a warning if the prefix seems to contain stray characters from an env file. They are not removed: that would
 * rename the locks, and a host that still uses them could hold the same lock at the same time.
 */
export function prefixWarning(prefix: string, fromEnv: boolean): string | undefined {
  // Visible characters on the command line are deliberate.
  const [, leftover] = (fromEnv ? LEFTOVERS : [INVISIBLE]).find(([pattern]) => pattern.test(prefix)) ?? []
  if (leftover === undefined) return undefined
  return (
    `${fromEnv ? 'HOLDFAST_PREFIX' : '--prefix'} contains ${leftover}: ${quoted(prefix)}. It is used unchanged, ` +
    'so these locks do not exclude programs with the clean prefix. Correct it on all hosts at once'
  )
}

/** Returns a warning for each variable that is set only under a corrupted name. Its value is not used, because that would move the locks. */
export function nameWarnings(env: NodeJS.ProcessEnv): readonly string[] {
  return Object.keys(env).flatMap((name) => {
    // From a UTF-16 file, `node --env-file` keeps only the undecodable byte order mark and the first letter.
    if (name.startsWith('\ufffd\ufffd') && !('HOLDFAST_URL' in env))
      return 'HOLDFAST_URL is not set, and an env file seems to be in UTF-16. Save it as UTF-8'
    // `trim` also removes a byte order mark.
    const intended = name.trim().replace(/^export\s+/, '')
    if (!VARIABLES.includes(intended) || intended in env) return []
    const remedy = name.startsWith('\ufeff')
      ? 'Save the env file without a byte order mark'
      : 'Correct the name'
    return `${intended} is not set, and the variable ${quoted(name)} is ignored. ${remedy}`
  })
}
