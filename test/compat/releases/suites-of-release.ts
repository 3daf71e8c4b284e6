/** Runs a release's own test files inside the current test suite. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { assert, beforeEach, describe, expect, test, vi, type RunnerTask } from 'vitest'
import { ensureRelease } from '../../../tools/test/release.mjs'
import { EXCEPTIONS, hideAddedFields } from './exceptions.js'

type Binders = Readonly<Record<string, ((...args: readonly string[]) => unknown) | undefined>>

/** Loads one module of a release's tests. `file` is its path below `test/`, without `.ts`. */
export async function importOfRelease<Module>(commit: string, file: string): Promise<Module> {
  return (await import(join(ensureRelease(commit), 'test', `${file}.ts`))) as Module
}

/** Returns the names of the test files in a folder below a release's `test/`, without `.test.ts`. */
export function testFilesOf(commit: string, folder: string): readonly string[] {
  const files = readdirSync(join(ensureRelease(commit), 'test', folder))
  return files.filter((file) => file.endsWith('.test.ts')).map((file) => basename(file, '.test.ts'))
}

/** Declares an entry of the bindings of e1316e93, which has no test file in the repository. */
export async function bindSuite(store: string, suite: string, ...args: readonly string[]): Promise<void> {
  const { BINDERS } = await importOfRelease<{ BINDERS: Binders }>('e1316e93', `stores/${store}/bind`)
  const bind = BINDERS[suite]
  assert(bind !== undefined, `e1316e93 has no suite ${suite} on ${store}`)
  await bind(...args)
}

/**
 * Declares the tests of one released file. `file` is its path below `test/`, without `.test.ts`.
 * @param declare - Declares the tests instead, for a suite that the release binds in a generated file.
 */
export function suiteOfRelease(
  commit: string,
  file: string,
  declare: () => Promise<unknown> = () => importOfRelease(commit, `${file}.test`),
): void {
  describe(`${commit} ${file}`, async () => {
    applyExceptions(commit, file)
    hideAddedFields(commit, file)
    disableStoragesOfContextTests()
    await declare()
  })
}

function applyExceptions(commit: string, file: string): void {
  const titles = Object.keys(EXCEPTIONS[`${commit} ${file}`]?.changed ?? {})
  if (titles.length === 0) return
  test('the release has every test listed in exceptions.ts', ({ task }) => {
    const tests = testsIn(task.suite?.tasks ?? [])
    expect(titles.filter((title) => !tests.some((each) => hasTitle(each, title)))).toEqual([])
  })
  beforeEach(({ task }) => {
    if (titles.some((title) => hasTitle(task, title))) Object.assign(task, { fails: true })
  })
}

/**
 * The released tests of async context each leave an `AsyncLocalStorage` enabled. Before Node 24, each of those slows
 * every promise of the later tests.
 */
function disableStoragesOfContextTests(): void {
  beforeEach(({ task, onTestFinished }) => {
    // Slow tests run concurrently and share a storage, which must stay enabled.
    if (!/asynchronous context|run in the context/.test(task.name)) return
    const run = vi.spyOn(AsyncLocalStorage.prototype, 'run')
    const storages = run.mock.contexts as AsyncLocalStorage<unknown>[]
    onTestFinished(() => {
      for (const storage of storages) storage.disable()
      run.mockRestore()
    })
  })
}

function testsIn(tasks: readonly RunnerTask[]): readonly RunnerTask[] {
  return tasks.flatMap((task) => (task.type === 'suite' ? testsIn(task.tasks) : [task]))
}

/** Whether a test has this title, which may start with the titles of its innermost groups. */
function hasTitle({ fullName }: RunnerTask, title: string): boolean {
  return fullName.endsWith(` > ${title}`)
}
