import { stripVTControlCharacters } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { formatTable } from '../../../cli/src/output/table.js'
import { quoted } from '../../../cli/src/output/text.js'

test('a table lines up wide characters, combining marks and escaped ones', () => {
  const rows = ['注文:1', 'e\u0301', '🔒', 'a\n'].map((name) => [name, 'lock'])
  expect(stripVTControlCharacters(formatTable(['NAME', 'TYPE'], rows)).split('\n')).toEqual([
    'NAME    TYPE',
    '注文:1  lock',
    'e\u0301       lock',
    '🔒      lock',
    'a\\u{a}  lock',
  ])
})

test('the work of laying out a table grows linearly with its rows', () => {
  const max = vi.spyOn(Math, 'max')
  onTestFinished(() => max.mockRestore())
  const countComparisons = (rowCount: number): number => {
    max.mockClear()
    formatTable(
      ['NAME', 'TYPE'],
      Array.from({ length: rowCount }, (_, i) => [String(i), 'lock']),
    )
    return max.mock.calls.flat().length
  }
  expect(countComparisons(400) / countComparisons(40)).toBeLessThan(11)
})

test('a message quotes only the beginning of a very long argument', () => {
  expect(quoted('x'.repeat(100_000))).toBe(`'${'x'.repeat(200)}… (100000 characters)'`)
})
