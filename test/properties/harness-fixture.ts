import { afterAll, test, type TestAPI } from 'vitest'

/**
 * Returns a `test` function whose tests share one harness, which is replaced after a failure. A test that timed out
 * keeps running, so its server must be closed before it can modify the next test's keys.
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
