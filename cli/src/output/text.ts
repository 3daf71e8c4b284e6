/** What terminals act on, or what hides what is there: controls, marks of direction, invisible characters, lone surrogates. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu

/** Text that others wrote, such as names and hosts, so that it can only be read: `\u{1b}` stands for an escape. */
export function escapeUnprintable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`)
}

/** A name or other foreign text in quotes, for messages. */
export function quoted(text: string): string {
  return `'${escapeUnprintable(text)}'`
}

/** Like `visible`, but keeps line breaks. */
export function escapeLines(text: string): string {
  return text.split('\n').map(escapeUnprintable).join('\n')
}

/** JSON in one line, in which nothing but plain characters stands. */
export function formatJson(value: unknown): string {
  const escaped = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return JSON.stringify(value).replace(UNPRINTABLE, (character) => character.split('').map(escaped).join(''))
}

const MINUTE = 60
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR

/** How long something takes, in its two largest units: `12 s`, `3 min 20 s`, `2 d 4 h`. */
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
