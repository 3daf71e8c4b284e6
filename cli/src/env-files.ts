// This module detects environment variables that were loaded incorrectly from an env file.
// `docker --env-file` keeps quotes and trailing comments in values, and a shell keeps carriage returns.
// `node --env-file` keeps a byte order mark in the name of the first variable.
import { quoted } from './output/text.js'

const STORE_VARIABLES = ['HOLDFAST_URL', 'HOLDFAST_PREFIX', 'HOLDFAST_TABLE', 'HOLDFAST_FENCING_TOKENS']

const INVISIBLE_CHARACTER = [/[\p{Cc}\p{Cf}]/u, 'an invisible character'] as const
const STRAY_TEXT_PATTERNS = [
  [/\r/, 'a carriage return (Windows line ending)'],
  INVISIBLE_CHARACTER,
  [/^["'`‘“„]|["'`’”]$/, 'quotes'],
  [/\s#/, 'a comment'],
  [/^\s|\s$/, 'leading or trailing white space'],
] as const

/**
 * Strips white space and quotes from the value of `HOLDFAST_TABLE`. Double quotes are kept if the name
 * contains special characters, because SQL then needs them.
 */
export function cleanTable(value: string): string | undefined {
  const table = value.trim().replace(/^'(.*)'$|^"([\w.]*)"$/, '$1$2')
  return table === '' ? undefined : table
}

/**
 * Returns a warning if the prefix seems to contain stray characters from an env file. The characters are not
 * removed, because that would rename the locks. A host that still used the old prefix could then hold the
 * same lock at the same time.
 */
export function prefixWarning(prefix: string, fromEnv: boolean): string | undefined {
  // If the prefix came from the command line, assume that its visible characters are intentional, and check
  // only for invisible ones.
  const [, strayText] =
    (fromEnv ? STRAY_TEXT_PATTERNS : [INVISIBLE_CHARACTER]).find(([pattern]) => pattern.test(prefix)) ?? []
  if (strayText === undefined) return undefined
  return (
    `${fromEnv ? 'HOLDFAST_PREFIX' : '--prefix'} contains ${strayText}: ${quoted(prefix)}. It is used unchanged, ` +
    'so programs with the intended prefix do not see these locks. Correct it on all hosts at once'
  )
}

/**
 * Returns a warning for each Holdfast environment variable whose name is garbled, for example by a byte order
 * mark. Holdfast does not repair the name. Applying a previously ignored variable could make this host use
 * different locks from the other hosts.
 */
export function nameWarnings(env: NodeJS.ProcessEnv): readonly string[] {
  return Object.keys(env).flatMap((name) => {
    // If an env file is in UTF-16, `node --env-file` garbles the first variable's name. The name then
    // consists of two replacement characters (the byte order mark) and one letter.
    if (name.startsWith('\ufffd\ufffd') && !('HOLDFAST_URL' in env))
      return 'HOLDFAST_URL is not set, and an env file seems to be in UTF-16. Save it as UTF-8'
    // `trim` also removes a byte order mark.
    const intendedName = name.trim().replace(/^export\s+/, '')
    if (!STORE_VARIABLES.includes(intendedName) || intendedName in env) return []
    const remedy = name.startsWith('\ufeff')
      ? 'Save the env file without a byte order mark'
      : 'Correct the name'
    return `${intendedName} is not set, and the variable ${quoted(name)} is ignored. ${remedy}`
  })
}

/** Returns a warning if `HOLDFAST_KEY_PREFIX`, a likely guess from the option `keyPrefix`, differs from the prefix in use. */
export function keyPrefixWarning(env: NodeJS.ProcessEnv, prefix: string): string | undefined {
  const ignored = env['HOLDFAST_KEY_PREFIX'] ?? ''
  if (ignored === '' || ignored === prefix) return undefined
  return 'HOLDFAST_KEY_PREFIX is ignored, so programs with that prefix do not see these locks. Set HOLDFAST_PREFIX, on all hosts at once'
}
