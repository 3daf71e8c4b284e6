/** Runs a release's own test files inside the current test suite. The release is the latest, unless one is named. */
import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { assert, beforeEach, describe, expect, test, type RunnerTask } from 'vitest'
import { ensureRelease, LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { EXCEPTIONS } from './exceptions.js'

type Binders = Readonly<Record<string, ((...args: readonly string[]) => unknown) | undefined>>

/** Loads one module of a release's tests. `file` is its path below `test/`, without `.ts`. */
export async function importOfRelease<Module>(file: string, commit = LATEST_RELEASE): Promise<Module> {
  return (await import(join(ensureRelease(commit), 'test', `${file}.ts`))) as Module
}

/** Returns the names of the test files in a folder below `test/`, without `.test.ts`. */
export function testFilesOf(folder: string): readonly string[] {
  const files = readdirSync(join(ensureRelease(LATEST_RELEASE), 'test', folder))
  return files.filter((file) => file.endsWith('.test.ts')).map((file) => basename(file, '.test.ts'))
}

/** Declares an entry of the release's bindings, which has no test file in the repository. */
export async function bindSuite(store: string, suite: string, ...args: readonly string[]): Promise<void> {
  const { BINDERS } = await importOfRelease<{ BINDERS: Binders }>(`stores/${store}/bind`)
  const bind = BINDERS[suite]
  assert(bind !== undefined, `${LATEST_RELEASE} has no suite ${suite} on ${store}`)
  await bind(...args)
}

interface SuiteOptions {
  readonly commit?: string
  /** Declares the tests, for a suite that the release binds in a generated file. */
  readonly declare?: () => Promise<unknown>
}

/** Declares the tests of one released file. `file` is its path below `test/`, without `.test.ts`. */
export function suiteOfRelease(file: string, { commit = LATEST_RELEASE, declare }: SuiteOptions = {}): void {
  describe(`${commit} ${file}`, async () => {
    expectFailuresOf(Object.keys(EXCEPTIONS[`${commit} ${file}`] ?? {}))
    await (declare?.() ?? importOfRelease(`${file}.test`, commit))
  })
}

function expectFailuresOf(titles: readonly string[]): void {
  if (titles.length === 0) return
  test('the release has every test listed in exceptions.ts', ({ task }) => {
    const tests = testsIn(task.suite?.tasks ?? [])
    expect(titles.filter((title) => !tests.some((each) => hasTitle(each, title)))).toEqual([])
  })
  beforeEach(({ task }) => {
    if (titles.some((title) => hasTitle(task, title))) Object.assign(task, { fails: true })
  })
}

function testsIn(tasks: readonly RunnerTask[]): readonly RunnerTask[] {
  return tasks.flatMap((task) => (task.type === 'suite' ? testsIn(task.tasks) : [task]))
}

/** Whether a test has this title, which may start with the titles of its innermost groups. */
function hasTitle({ fullName }: RunnerTask, title: string): boolean {
  return fullName.endsWith(` > ${title}`)
}
