import { afterAll, test, type TestAPI } from 'vitest'

/**
 * Tests that are given two sides to compare. They share them until one fails: a test that its time limit has cut off goes on,
 * and what it still asks for must find its own server closed, instead of the keys that the next test is looking at.
 */
export function testWithHarness<S extends AsyncDisposable>(open: () => Promise<S>): TestAPI<{ harness: S }> {
  let current: S | undefined
  const close = async (): Promise<void> => {
    const old = current
    current = undefined
    await old?.[Symbol.asyncDispose]()
  }
  afterAll(close)
  return test.extend<{ harness: S }>({
    harness: async ({ task }, use) => {
      current ??= await open()
      await use(current)
      if (task.result?.state === 'fail') await close()
    },
  })
}
