// This module detects environment variables that were loaded incorrectly from an env file.
// `docker --env-file` keeps quotes and trailing comments in values, and a shell keeps carriage returns.
// `node --env-file` keeps a byte order mark in the name of the first variable.
import { MOVE_ADVICE, VARIABLE_REFERENCE } from '../../src/stores/address/syntax.ts'
import { hasStrayInvisibleCharacter } from '../../src/util/invisible-characters.ts'
import { EXIT_CODES, Exit } from './exit.ts'
import { quoted } from './output/text.ts'

const STORE_VARIABLES = [
  'HOLDFAST_URL',
  'HOLDFAST_PREFIX',
  'HOLDFAST_TABLE',
  'HOLDFAST_FENCING_TOKENS',
  'HOLDFAST_ACKS',
  'HOLDFAST_RENEWALS',
]

const STRAY_TEXT_PATTERNS = [
  [/\r/, 'a carriage return (Windows line ending)'],
  [/^["'`‘“„]|["'`’”]$/, 'quotes'],
  [/\s#/, 'a comment'],
  [/^\p{Zs}|\p{Zs}$/u, 'leading or trailing white space'],
  [{ test: hasStrayInvisibleCharacter }, 'an invisible character'],
  [/\$[{(a-z_]|%[a-z_]{3}\w*%|\{\{/i, 'a reference to a variable that was not expanded'],
] as const

/**
 * Strips white space and quotes from the value of `HOLDFAST_TABLE`. Double quotes are kept if the name
 * contains special characters, because SQL then needs them.
 * @throws Exit if they enclose an unexpanded variable, which SQL would accept as a name
 */
export function cleanTable(value: string): string | undefined {
  const table = value.trim().replace(/^'(.*)'$|^"([\w.]*)"$/, '$1$2')
  if (table.includes('"') && VARIABLE_REFERENCE.test(table))
    throw new Exit(
      EXIT_CODES.usage,
      `HOLDFAST_TABLE contains a reference to a variable that was not expanded, so the locks have been in the table ${quoted(table)}. ` +
        `To keep them there, pass that text with --table. ${MOVE_ADVICE}`,
    )
  return table === '' ? undefined : table
}

/**
 * Removing stray characters would rename the locks, beside a host that still uses the damaged prefix.
 * @throws Exit if the value of `HOLDFAST_PREFIX` seems to contain some
 */
export function checkPrefixVariable(prefix: string): void {
  const [, strayText] = STRAY_TEXT_PATTERNS.find(([pattern]) => pattern.test(prefix)) ?? []
  if (strayText === undefined) return
  throw new Exit(
    EXIT_CODES.usage,
    `HOLDFAST_PREFIX contains ${strayText}, so the locks have been under the prefix ${quoted(prefix)}. ` +
      `To keep them there, pass that text with --prefix. ${MOVE_ADVICE}`,
  )
}

/** Returns a warning if the value of `--prefix` has an invisible character. It is used, so that any locks can be reached. */
export function prefixFlagWarning(prefix: string): string | undefined {
  if (!hasStrayInvisibleCharacter(prefix)) return undefined
  return `--prefix contains an invisible character: ${quoted(prefix)}. Programs with the intended prefix do not see these locks`
}

/**
 * Reading a variable that has been ignored so far would move the locks, so its name is not repaired.
 * @throws Exit if a variable's name is garbled, or is `HOLDFAST_KEY_PREFIX`, a likely guess from the option `keyPrefix`
 */
export function checkVariableNames(env: NodeJS.ProcessEnv, prefix: string): void {
  const refuse = (problem: string, remedy: string): never => {
    throw new Exit(
      EXIT_CODES.usage,
      `${problem}, so the locks have been where they are without it. To keep them there, remove it. ` +
        `Otherwise, ${remedy}. ${MOVE_ADVICE}`,
    )
  }
  if (![undefined, '', prefix].includes(env['HOLDFAST_KEY_PREFIX']))
    refuse('The variable HOLDFAST_KEY_PREFIX has no effect', 'name it HOLDFAST_PREFIX')
  for (const name of Object.keys(env)) {
    // `trim` also removes a byte order mark.
    const intendedName = name.trim().replace(/^export\s+/, '')
    if (STORE_VARIABLES.includes(intendedName) && !(intendedName in env))
      refuse(
        `${intendedName} is not set, and the variable ${quoted(name)} has no effect`,
        name.startsWith('\ufeff') ? 'save the env file without a byte order mark' : 'correct its name',
      )
  }
}

/** Creates the error for a command that has no address. */
export function missingAddress(env: NodeJS.ProcessEnv): Exit {
  // If an env file is in UTF-16, `node --env-file` garbles the first variable's name. The name then
  // consists of two replacement characters (the byte order mark) and one letter.
  const isUtf16 = Object.keys(env).some((name) => name.startsWith('\ufffd\ufffd'))
  return new Exit(
    EXIT_CODES.usage,
    isUtf16
      ? 'HOLDFAST_URL is not set, and an env file seems to be in UTF-16. Save it as UTF-8'
      : 'No address is given. Set HOLDFAST_URL, or pass --url or --url-file. ' +
          "For locks on this machine's Redis, the address is redis://127.0.0.1:6379",
  )
}
