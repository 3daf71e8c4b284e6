/** Checks that the fault catalogue in test/faults/README.md matches the numbered tests. */
import { readdirSync, readFileSync } from 'node:fs'
import ts from 'typescript'
import { expect, test } from 'vitest'

const TEST_ROOT = new URL('../../', import.meta.url)
const TEST_FILE = /(\.full|\.deep)?\.(test|suite)\.ts$/
/** The start of a numbered title, including its opening quote. */
const NUMBERED_TITLE = /['"`](?:fault (I?\d+)|(S\d+)): /

/** Numbers never change, so a fault cannot be dropped from the catalogue unnoticed. */
const NUMBERS = [
  ...numbers('', 160, [5, 10, 33, 43, 49, 51, 52, 66, 97, 100, 103, 107, 110, 121]),
  ...numbers('I', 24, [8, 12]),
  ...numbers('S', 35, []),
]

function numbers(prefix: string, last: number, unused: readonly number[]): readonly string[] {
  return Array.from({ length: last }, (_, i) => i + 1)
    .filter((number) => !unused.includes(number))
    .map((number) => `${prefix}${String(number)}`)
}

function read(file: string): string {
  return readFileSync(new URL(file, TEST_ROOT), 'utf8')
}

/** Returns the source text of each test title in a file, with its quotes. */
function titlesIn(file: string): readonly string[] {
  const source = ts.createSourceFile(file, read(file), ts.ScriptTarget.ESNext)
  const titles: string[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node) && isTest(node.expression))
      titles.push(node.arguments[0]?.getText(source) ?? '')
    ts.forEachChild(node, visit)
  }
  visit(source)
  return titles
}

/** Matches `test`, a modifier such as `test.concurrent`, and the result of `test.each(…)`. */
function isTest(callee: ts.Expression): boolean {
  if (ts.isIdentifier(callee)) return callee.text === 'test'
  if (ts.isPropertyAccessExpression(callee)) return callee.name.text !== 'each' && isTest(callee.expression)
  if (!ts.isCallExpression(callee) || !ts.isPropertyAccessExpression(callee.expression)) return false
  return callee.expression.name.text === 'each' && isTest(callee.expression.expression)
}

/** Converts a path below test/ to the name that the catalogue uses for it. */
function catalogueName(file: string): string {
  return `test/${file}`.replace(/^test\/faults\//, '').replace(TEST_FILE, '')
}

const rows = read('faults/README.md')
  .split('\n')
  .map((line) => line.split('|').map((cell) => cell.trim().replaceAll('`', '')))
  .map(([, number = '', fault = '', tests = '', defects = '']) => ({ number, fault, tests, defects }))
  .filter(({ number }) => /^[IS]?\d+$/.test(number))

const files = readdirSync(TEST_ROOT, { recursive: true, encoding: 'utf8' })
  .map((file) => file.replaceAll('\\', '/'))
  .filter((file) => file.endsWith('.ts') && !file.startsWith('e2e/docs/'))

const numberedTests = files
  .filter((file) => TEST_FILE.test(file) && NUMBERED_TITLE.test(read(file)))
  .flatMap((file) =>
    titlesIn(file).flatMap((title) => {
      const match = NUMBERED_TITLE.exec(title)
      return match === null ? [] : [{ file, title, number: match[1] ?? match[2] ?? '' }]
    }),
  )

const listed = rows
  .filter(({ tests }) => tests !== '_none_')
  .flatMap(({ number, tests }) => tests.split(', ').map((name) => `${number} in ${name}`))
const found = numberedTests.map(({ number, file }) => `${number} in ${catalogueName(file)}`)

test('the fault catalogue has exactly one row for each fault number', () => {
  expect(rows.map(({ number }) => number)).toEqual(NUMBERS)
})

test('each test file that the fault catalogue lists for a fault contains a test with that fault number', () => {
  expect(listed.length).toBeGreaterThan(100)
  expect(listed.filter((entry) => !found.includes(entry))).toEqual([])
})

test('each test with a fault number in its title is listed in the fault catalogue', () => {
  expect(found.filter((entry) => !listed.includes(entry))).toEqual([])
})

test('each row of the fault catalogue describes the fault, and either lists the bugs that its tests detect or explains why it has no test', () => {
  expect(rows.filter(({ fault, defects }) => fault === '' || defects === '')).toEqual([])
})

test('each database fault suite is imported by the SQL store tests', () => {
  const importers = files
    .filter((file) => file.startsWith('stores/sql/'))
    .map(read)
    .join('\n')
  const suites = files.filter((file) => /^faults\/.*\.suite\.ts$/.test(file))
  expect(suites).not.toEqual([])
  expect(suites.filter((file) => !importers.includes(file.replace(/\.ts$/, '.js')))).toEqual([])
})

test('no two tests with a fault number have the same title', () => {
  const titles = numberedTests.map(({ title }) => title)
  expect(titles.filter((title, index) => titles.indexOf(title) !== index)).toEqual([])
})
