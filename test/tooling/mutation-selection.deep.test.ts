import { expect, test } from 'vitest'
import { selectTests, survivorsOf } from '../../tools/mutate/selection.mjs'

test.each([
  ['src/lease/hold/hold.ts:10-12', 'test/unit/lease/hold'],
  ['./src/holdfast.ts', 'test/unit'],
  ['src/synchronizers/count-down-latch.ts', 'test/unit/synchronizers/**'],
  ['src/jobs/new-folder/file.ts:1:4-1:9', 'test/unit/jobs'],
])('%s is judged by %s and the contracts in memory, and with --all also by the faults', (target, folder) => {
  const nearest = [`${folder}/*.test.ts`, 'test/contract/memory.test.ts']
  expect(selectTests([target], { all: false }).include).toEqual(nearest)
  expect(selectTests([target], { all: true }).include).toEqual(
    expect.arrayContaining([...nearest, 'test/faults/**/*.test.ts']),
  )
})

test('each range with a surviving or unreached mutant becomes one target', () => {
  const mutant = (status: string, line: number) => ({
    status,
    location: { start: { line, column: 5 }, end: { line, column: 9 } },
  })
  const files = {
    'src/a.ts': { mutants: [mutant('Killed', 1), mutant('Survived', 2), mutant('Survived', 2)] },
    'src/b.ts': { mutants: [mutant('Timeout', 3), mutant('NoCoverage', 4)] },
  }
  expect(survivorsOf({ files })).toEqual(['src/a.ts:2:4-2:8', 'src/b.ts:4:4-4:8'])
})
