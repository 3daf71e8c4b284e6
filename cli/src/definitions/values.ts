import { InvalidArgumentError } from 'commander'

const SECONDS_PER_UNIT: Readonly<Record<string, number>> = { ms: 0.001, s: 1, m: 60, h: 3_600, d: 86_400 }
const DURATION_PATTERN = /^(\d+(?:\.\d*)?|\.\d+)(ms|s|m|h|d)$/

/** Parses a duration such as `1.5`, `30s` or `5m` into seconds. @throws InvalidArgumentError */
export function parseSeconds(text: string): number {
  const [, amount = text, unit = 's'] = DURATION_PATTERN.exec(text) ?? []
  const value = Number(amount) * (SECONDS_PER_UNIT[unit] ?? NaN)
  if (text.trim() !== '' && Number.isFinite(value) && value >= 0) return value
  throw new InvalidArgumentError(
    'It must be a number of seconds, 0 or more, or a duration such as 500ms, 30s, 5m, 2h or 1d.',
  )
}

/** Returns a parser for whole numbers from `min` to `max`. */
export function integerParser(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (text.trim() !== '' && Number.isSafeInteger(value) && value >= min && value <= max) return value
    const range =
      max === Number.MAX_SAFE_INTEGER ? `of at least ${String(min)}` : `from ${String(min)} to ${String(max)}`
    throw new InvalidArgumentError(`It must be a whole number ${range}.`)
  }
}

/** Parses a time into epoch milliseconds. A zone is required, because hosts may differ. @throws InvalidArgumentError */
export function parseTime(text: string): number {
  const day = /^(\d{4}-\d\d-\d\d)(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:?\d\d))?$/.exec(text)?.[1]
  // `Date` would turn February 30 into a day of March.
  const isValidDay = day !== undefined && Date.parse(day) >= 0 && new Date(day).toJSON().startsWith(day)
  const timeMs = /^\d{1,11}$/.test(text) ? Number(text) * 1_000 : isValidDay ? Date.parse(text) : NaN
  if (timeMs >= 0) return timeMs
  throw new InvalidArgumentError(
    'It must be Unix seconds, or a time with a zone such as 2030-01-31T03:00:00Z.',
  )
}
