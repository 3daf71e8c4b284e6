/** Tests which failures CI counts as unsteady (flaky): a limited number of timeouts that then pass in isolation. */
import { expect, test } from 'vitest'
import { findUnsteady, patternOf } from '../../tools/test/retry.mjs'

const timedOut = (folder: string, name = 'x') => ({
  project: 'holdfast',
  file: `/home/test/${folder}/a.test.ts`,
  name,
  message: 'Test timed out in 30000ms.',
  timedOut: true,
})

type Tests = readonly ReturnType<typeof timedOut>[]

/** A rerun in which each test passes this many times, and then fails. */
function passing(times: number | Record<string, number>) {
  const tried: string[] = []
  const run = (tests: Tests) => {
    tried.push(tests.map(({ name }) => name).join())
    const passes = (name: string) => (typeof times === 'number' ? times : (times[name] ?? 0)) >= tried.length
    return Promise.resolve(tests.filter(({ name }) => passes(name)))
  }
  return { tried, run }
}

test('a test that timed out is classed as flaky ("unsteady") if it then passes three times on its own', async () => {
  const one = timedOut('faults')
  const { run, tried } = passing(3)
  expect(await findUnsteady([one], run, [])).toEqual([one])
  expect(tried).toEqual(['x', 'x', 'x'])
})

test.each(['faults', 'contract', 'properties'])(
  'the test runner never retries a failed assertion in %s',
  async (folder) => {
    const slow = timedOut(folder, 'slow')
    const wrong = { ...timedOut(folder, 'wrong'), message: 'expected 2 holders to be 1', timedOut: false }
    const { run, tried } = passing(100)
    expect(await findUnsteady([wrong, slow], run, [])).toEqual([slow])
    expect(tried).toEqual(['slow', 'slow', 'slow'])
  },
)

test.each([0, 1, 2])(
  'a test that timed out still counts as failed if a retry fails after %i successful retries',
  async (times) => {
    expect(await findUnsteady([timedOut('faults')], passing(times).run, [])).toEqual([])
  },
)

test('the test runner retries the timed-out tests of one file in one run, and evaluates each test separately', async () => {
  const tests = ['steady', 'once', 'never'].map((name) => timedOut('contract', name))
  const { run, tried } = passing({ steady: 3, once: 1 })
  expect(await findUnsteady(tests, run, [])).toEqual(tests.slice(0, 1))
  expect(tried).toEqual(['steady,once,never', 'steady,once', 'steady'])
})

test('the test runner retries a file separately for each Vitest project in which it timed out', async () => {
  const tests = ['native-valkey-9', 'native-redis-8.6'].map((project) => ({ ...timedOut('native'), project }))
  const { run, tried } = passing(100)
  expect(await findUnsteady(tests, run, [])).toEqual(tests)
  expect(tried).toEqual(Array.from({ length: 6 }, () => 'x'))
})

test('the test runner retries nothing if too many tests or files timed out', async () => {
  const { run, tried } = passing(100)
  const many = (count: number) => Array.from({ length: count }, () => timedOut('golden'))
  const files = Array.from({ length: 6 }, (_, i) => timedOut(`faults/${String(i)}`))
  expect(await findUnsteady(many(25), run, [])).toEqual([])
  expect(await findUnsteady(many(1), run, many(24))).toEqual([])
  expect(await findUnsteady(many(1), run, files)).toEqual([])
  expect(tried).toEqual([])
  expect(await findUnsteady(many(24), run, [])).toHaveLength(24)
})

test('patternOf matches test names with special characters exactly', () => {
  const name = 'a (b) [c] costs 5 $? yes. { "d": \\ }'
  const pattern = new RegExp(patternOf(['other', name]))
  expect(pattern.test(name)).toBe(true)
  expect(pattern.test('other')).toBe(true)
  expect(pattern.test(`${name} more`)).toBe(false)
  expect(pattern.test(name.replace('yes.', 'yes!'))).toBe(false)
})
