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
