/** Characters that control a terminal or hide text: control codes, bidi marks, invisible characters and lone surrogates. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu

/** Makes untrusted text, such as lock and host names, safe for a terminal. For example, ESC becomes `\u{1b}`. */
export function escapeUnprintable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`)
}

/** Escapes and quotes untrusted text for use in a message. */
export function quoted(text: string): string {
  return `'${escapeUnprintable(text)}'`
}

/** Like `escapeUnprintable`, but keeps line breaks. */
export function escapeLines(text: string): string {
  return text.split('\n').map(escapeUnprintable).join('\n')
}

/** Formats a value as one line of JSON, with all unprintable characters escaped. */
export function formatJson(value: unknown): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(value).replace(UNPRINTABLE, (character) => character.split('').map(escaped).join(''))
}

const MINUTE = 60
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

/** Formats a duration in its two largest units: `12 s`, `3 min 20 s`, `2 d 4 h`. */
export function formatDuration(ms: number): string {
  if (ms === Infinity) return 'no limit'
  const seconds = Math.max(0, Math.round(ms / 1_000))
  if (seconds < MINUTE) return `${String(seconds)} s`
  const [large, small, first, second] =
    seconds < HOUR
      ? [MINUTE, 1, 'min', 's']
      : seconds < DAY
        ? [HOUR, MINUTE, 'h', 'min']
        : [DAY, HOUR, 'd', 'h']
  const rest = Math.floor((seconds % large) / small)
  return `${String(Math.floor(seconds / large))} ${first}${rest === 0 ? '' : ` ${String(rest)} ${second}`}`
}
