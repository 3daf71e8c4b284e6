import { copyFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { connect, lockFileForTest } from './lock-file.ts'

test('counter tokens keep rising if the lock file is copied together with its log', async () => {
  const [before, after] = [lockFileForTest(), lockFileForTest()]
  const tokenAt = async (url: string) =>
    (await connect(url, { fencingTokens: 'counter' })).fencedLock('x').using(({ token }) => token)
  // The instance stays open, so its writes are still in the log, as after a kill.
  const lastToken = await tokenAt(before.url)
  for (const suffix of ['', '-wal']) copyFileSync(before.path + suffix, after.path + suffix)
  expect(await tokenAt(after.url)).toBeGreaterThan(lastToken)
})
