/** Parses the value of `--at`. */
import { InvalidArgumentError } from 'commander'

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
const WEEKDAY = '(?:(?:mon|tue|wed|thu|fri|sat|sun),? )?'
const YEAR = String.raw`(?<year>\d{4})`
const MONTH_NAME = `(?<month>${MONTHS.join('|')})`
const DAY = String.raw`(?<day>\d\d?)`
const SECOND = String.raw`:?(?<second>\d\d)(?:[.,](?<fraction>\d+))?`
// An hour without minutes needs a complete zone, because `03-15` may be a quarter past three.
const CLOCK = String.raw`(?<hour>\d\d)(?::?(?<minute>\d\d)(?:${SECOND})?|(?=z|[+-]\d\d:))(?: (?<half>am|pm))?`
// Other names of zones are ambiguous: CST is used in Chicago and in Shanghai.
const ZONE = String.raw` ?(?:z|utc|gmt|(?<zoneHour>[+-]\d\d)(?::?(?<zoneMinute>\d\d))?)`

/** ISO 8601 and its relatives; `date -R` and HTTP; and plain `date`, in American and British order. They match lower case with single spaces. */
const FORMATS = [
  String.raw`${YEAR}(?<dash>-?)(?<month>\d\d)\k<dash>(?<day>\d\d)(?:[t ]${CLOCK}${ZONE})?`,
  `${DAY} ${MONTH_NAME} ${YEAR} ${CLOCK}${ZONE}`,
  `${MONTH_NAME} ${DAY} ${CLOCK}${ZONE} ${YEAR}`,
  `${DAY} ${MONTH_NAME} ${CLOCK}${ZONE} ${YEAR}`,
]

/** Minutes, or a date such as `20300131`, fall before this time if they are read as seconds. */
const OLDEST_TIME_MS = Date.UTC(2000, 0)

/** Parses a time into epoch milliseconds. A zone is required, because hosts may differ. @throws InvalidArgumentError */
export function parseTime(text: string): number {
  const plainText = text.trim().toLowerCase().replace(/\s+/g, ' ')
  const timeMs = parseUnixTime(plainText) ?? parseCalendarTime(plainText)
  if (timeMs >= OLDEST_TIME_MS) return timeMs
  if (timeMs >= 0)
    throw new InvalidArgumentError(
      `It means ${new Date(timeMs).toJSON()}, but must be in the year 2000 or later. A number is read as Unix seconds; write a date as 2030-01-31.`,
    )
  throw new InvalidArgumentError(
    'It must be Unix seconds, or a time with a zone such as 2030-01-31T03:00:00Z. The zone must be Z, UTC or an offset, as "date -Iseconds" prints it.',
  )
}

function parseUnixTime(text: string): number | undefined {
  // Twelve or fourteen digits may be a date and a time without a zone, but thirteen can only be milliseconds.
  if (/^\d{13}$/.test(text)) return Number(text)
  const [, seconds, fraction = ''] = /^@?(\d{1,11})(?:\.(\d+))?$/.exec(text) ?? []
  return seconds === undefined ? undefined : Number(seconds + fraction.padEnd(3, '0').slice(0, 3))
}

/** Returns NaN if the text is not a valid time. */
function parseCalendarTime(text: string): number {
  const fields = FORMATS.map((format) => new RegExp(`^${WEEKDAY}${format}$`).exec(text)).find(Boolean)?.groups
  if (fields === undefined) return NaN
  const { year = '', month = '', day = '', hour = '00', minute = '00', second = '00', half } = fields
  const { fraction = '0', zoneHour = '+00', zoneMinute = '00' } = fields
  const date = `${year}-${twoDigits(MONTHS.indexOf(month) + 1 || month)}-${twoDigits(day)}`
  // `Date` would turn February 30 into a day of March.
  if (Number.isNaN(Date.parse(date)) || !new Date(date).toJSON().startsWith(date)) return NaN
  if (half !== undefined && Number(hour) > 12) return NaN
  const fullHour = half === undefined ? hour : twoDigits((Number(hour) % 12) + (half === 'pm' ? 12 : 0))
  return Date.parse(`${date}T${fullHour}:${minute}:${second}.${fraction}${zoneHour}:${zoneMinute}`)
}

function twoDigits(value: number | string): string {
  return String(value).padStart(2, '0')
}
