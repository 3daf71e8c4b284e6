import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { connect, lockFileForTest, openRaw } from './lock-file.ts'

test('a call that waits behind a write to a locked file does not blame the connection', async () => {
  const { path, url } = lockFileForTest()
  const holdfast = await connect(url, { identity: false })
  const [lock, raw] = [holdfast.lock('job'), await openRaw(path)]
  await lock.using(() => undefined)
  raw.exec('BEGIN IMMEDIATE')
  const blocked = holdfast.countDownLatch('job').trySetCount(1).catch(String)
  // Otherwise both calls would share one write.
  await sleep(50)
  const message = await lock.acquire({ waitTime: 100 }).then(String, String)
  raw.exec('ROLLBACK')
  await blocked
  expect(message).toMatch(/^UnavailableError: (?!.*did not connect).*keeps the lock file locked/)
})

test('a short wait for a locked file names the cause', async () => {
  const { path, url } = lockFileForTest()
  const holdfast = await connect(url, { identity: false })
  const [lock, raw] = [holdfast.lock('job'), await openRaw(path)]
  await lock.using(() => undefined)
  raw.exec('BEGIN IMMEDIATE')
  const message = await lock.acquire({ waitTime: 100 }).then(String, String)
  raw.exec('ROLLBACK')
  expect(message).toContain('Another process keeps the lock file locked')
})
