/** Tests of the release, declared in a file of ours. */
import { join } from 'node:path'
import { beforeEach, describe, expect, test, type RunnerTask } from 'vitest'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { EXCEPTIONS, hideAddedFields } from './exceptions.js'

/** Declares the tests of one of its files, named by its path in `test` without the ending. */
export function suiteOfRelease(file: string): void {
  describe(file, async () => {
    applyExceptions(file)
    hideAddedFields(file)
    await import(join(ensureRelease(), 'test', `${file}.test.ts`))
  })
}

function applyExceptions(file: string): void {
  const { changed = {}, timingSensitive = {}, timingSensitiveGroups = {} } = EXCEPTIONS[file] ?? {}
  const reasonFor = (name: string): string | undefined =>
    Object.entries(timingSensitive).find(([fragment]) => name.includes(fragment))?.[1]
  test('has all tests that exceptions speak of', ({ task }) => {
    const all = task.suite?.tasks ?? []
    const names = testsIn(all)
    const isTest = (fragment: string): boolean => names.some((name) => name.includes(fragment))
    expect(Object.keys({ ...changed, ...timingSensitive }).filter((fragment) => !isTest(fragment))).toEqual(
      [],
    )
    // Now, since a group begins its tests before any of them could be skipped.
    for (const name of Object.keys(timingSensitiveGroups)) expect(skipGroups(all, name)).toBeGreaterThan(0)
  })
  beforeEach(({ task, skip }) => {
    if (Object.hasOwn(changed, task.name)) Object.assign(task, { fails: true })
    const why = reasonFor(task.name)
    if (why !== undefined) skip(why)
  })
}

/** Leaves out all groups of that name, and counts them. */
function skipGroups(tasks: readonly RunnerTask[], name: string): number {
  let count = 0
  for (const task of tasks) {
    if (task.type !== 'suite') continue
    if (task.name === name) {
      task.mode = 'skip'
      count += 1
    } else count += skipGroups(task.tasks, name)
  }
  return count
}

function testsIn(tasks: readonly RunnerTask[]): readonly string[] {
  return tasks.flatMap((task) => (task.type === 'suite' ? testsIn(task.tasks) : [task.name]))
}
