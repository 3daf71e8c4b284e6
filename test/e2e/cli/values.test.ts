/** Tests the parsing of durations and of the `--` separator. */
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { checkSeparator } from '../../../cli/src/definitions/command-arguments.js'
import { parseSeconds } from '../../../cli/src/definitions/values.js'
import { createProgram } from '../../../cli/src/program.js'

const SEEDED = { seed: 1, numRuns: 200 }
const UNITS = { '': 1, ms: 0.001, s: 1, m: 60, h: 3_600, d: 86_400 }

test('parseSeconds accepts a number of seconds or a number with a unit', () => {
  const amounts = fc.nat(1e6).map((hundredths) => hundredths / 100)
  fc.assert(
    fc.property(amounts, fc.constantFrom(...Object.entries(UNITS)), (amount, [unit, factor]) => {
      expect(parseSeconds(`${amount}${unit}`)).toBe(amount * factor)
    }),
    SEEDED,
  )
})

test.for(['', ' ', 's', '-1', '-1s', '5 m', '5M', '1h30m', '5min', 'Infinity'])(
  'parseSeconds rejects %j',
  (text) => {
    expect(() => parseSeconds(text)).toThrow(/a duration such as/)
  },
)

test('the CLI refuses a second positional argument before `--`, whatever options surround it', () => {
  const holdfast = createProgram()
  const option = fc.constantFrom(
    '-n',
    '-w 5',
    '-w5',
    '-nw 5',
    '--wait=5',
    '--timeout 5',
    '--url run',
    '-c ls',
    '-h',
    '-V',
  )
  const options = fc.array(option).map((all) => all.flatMap((one) => one.split(' ')))
  fc.assert(
    fc.property(options, options, fc.array(fc.string()), (before, after, rest) => {
      const start = ['--prefix', 'ls', 'run', ...before, 'name', ...after]
      checkSeparator(holdfast, [...start, '--', 'job', ...rest])
      expect(() => {
        checkSeparator(holdfast, [...start, 'job', ...rest])
      }).toThrow("Unexpected argument 'job'")
    }),
    SEEDED,
  )
})
