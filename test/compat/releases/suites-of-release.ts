/** Tests of the release, declared in a file of ours. */
import { join } from 'node:path'
import { beforeEach, describe, expect, test, type RunnerTask } from 'vitest'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { EXCEPTIONS, hideAddedFields } from './exceptions.js'

/** Declares the tests of one of its files, named by its path in `test` without the ending. */
export function suiteOfRelease(file: string): void {
  describe(file, async () => {
    heedExceptions(file)
    hideAddedFields(file)
    await import(join(ensureRelease(), 'test', `${file}.test.ts`))
  })
}

function heedExceptions(file: string): void {
  const { changed = {}, hasty = {}, hastyGroups = {} } = EXCEPTIONS[file] ?? {}
  const reasonFor = (name: string): string | undefined =>
    Object.entries(hasty).find(([words]) => name.includes(words))?.[1]
  test('has all tests that exceptions speak of', ({ task }) => {
    const all = task.suite?.tasks ?? []
    const names = testsIn(all)
    const isTest = (words: string): boolean => names.some((name) => name.includes(words))
    expect(Object.keys({ ...changed, ...hasty }).filter((words) => !isTest(words))).toEqual([])
    // Now, since a group begins its tests before any of them could be skipped.
    for (const name of Object.keys(hastyGroups)) expect(leaveOut(all, name)).toBeGreaterThan(0)
  })
  beforeEach(({ task, skip }) => {
    if (Object.hasOwn(changed, task.name)) Object.assign(task, { fails: true })
    const why = reasonFor(task.name)
    if (why !== undefined) skip(why)
  })
}

/** Leaves out all groups of that name, and counts them. */
function leaveOut(tasks: readonly RunnerTask[], name: string): number {
  let count = 0
  for (const task of tasks) {
    if (task.type !== 'suite') continue
    if (task.name === name) {
      task.mode = 'skip'
      count += 1
    } else count += leaveOut(task.tasks, name)
  }
  return count
}

function testsIn(tasks: readonly RunnerTask[]): readonly string[] {
  return tasks.flatMap((task) => (task.type === 'suite' ? testsIn(task.tasks) : [task.name]))
}
