import { abbreviate } from '../../../src/util/abbreviate.ts'

/** Characters that control a terminal or hide text: control codes, bidi marks, invisible characters and lone surrogates. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu

/** Makes untrusted text, such as lock and host names, safe for a terminal. For example, ESC becomes `\u{1b}`. */
export function escapeUnprintable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`)
}

/** Abbreviates, escapes and quotes untrusted text for use in a message. */
export function quoted(text: string): string {
  return `'${escapeUnprintable(abbreviate(text))}'`
}

/** Matches from where a password may begin: in a URL, in `NAME=value`, in `user:password@host` or in MySQL's `-pPASSWORD`. */
function passwordPatternOf(argument: string): RegExp {
  if (/^-p./s.test(argument)) return /(-p).*/s
  return argument.includes('@') ? /(=|:\/*).*/s : /(=|:\/\/).*/s
}

/** Cuts a command-line argument where a password may begin. */
export function withoutPassword(argument: string): string {
  return argument.replace(passwordPatternOf(argument), '$1…')
}

/** The end of an argument that has no room for a password. Advice may repeat it. */
const HARMLESS_END = /^(=|:\/\/[\w.-]*(:\d+)?(\/\w*)?)$/

/**
 * Cuts this process's arguments and `HOLDFAST_` variables in a message, like `withoutPassword`. It searches for their
 * text, so the wording of the message does not matter.
 */
export function withoutPasswords(message: string): string {
  const variables = Object.entries(process.env).filter(([name]) => name.startsWith('HOLDFAST_'))
  return [...process.argv.slice(2), ...variables.map(([, value = '']) => value)]
    .flatMap((text) => [text, text.replace(/^--[^=]*=/, '')])
    .flatMap((text) =>
      [text, escapeUnprintable(abbreviate(text))].map((shown) => passwordPatternOf(text).exec(shown)),
    )
    .filter((match) => match !== null)
    .filter(([end]) => !HARMLESS_END.test(end))
    .sort(([a], [b]) => b.length - a.length)
    .reduce((text, [end, separator = '']) => text.replaceAll(end, `${separator}…`), message)
}

/** Like `escapeUnprintable`, but keeps line breaks. */
export function escapeLines(text: string): string {
  return text.split('\n').map(escapeUnprintable).join('\n')
}

/** Formats a value as one line of JSON, with all unprintable characters escaped. */
export function formatJson(value: unknown): string {
  const escapeCodeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(value).replace(UNPRINTABLE, (character) =>
    character.split('').map(escapeCodeUnit).join(''),
  )
}

const SECONDS_PER_MINUTE = 60
const SECONDS_PER_HOUR = 60 * SECONDS_PER_MINUTE
const SECONDS_PER_DAY = 24 * SECONDS_PER_HOUR

/** Formats a duration in its two largest units: `12 s`, `3 min 20 s`, `2 d 4 h`. */
export function formatDuration(ms: number): string {
  if (ms === Infinity) return 'no limit'
  const seconds = Math.max(0, Math.round(ms / 1_000))
  if (seconds < SECONDS_PER_MINUTE) return `${String(seconds)} s`
  const [largeUnitSeconds, smallUnitSeconds, largeLabel, smallLabel] =
    seconds < SECONDS_PER_HOUR
      ? [SECONDS_PER_MINUTE, 1, 'min', 's']
      : seconds < SECONDS_PER_DAY
        ? [SECONDS_PER_HOUR, SECONDS_PER_MINUTE, 'h', 'min']
        : [SECONDS_PER_DAY, SECONDS_PER_HOUR, 'd', 'h']
  const smallCount = Math.floor((seconds % largeUnitSeconds) / smallUnitSeconds)
  return `${String(Math.floor(seconds / largeUnitSeconds))} ${largeLabel}${smallCount === 0 ? '' : ` ${String(smallCount)} ${smallLabel}`}`
}
