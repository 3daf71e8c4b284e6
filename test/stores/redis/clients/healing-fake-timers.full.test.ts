import { expect, onTestFinished, test, vi } from 'vitest'
import { startProxy } from '../../../support/proxy.ts'
import { startRedis } from '../../../support/server.ts'
import { connectForTest } from './connect-with.ts'

test("a dead link is replaced after the application's tests have used fake timers", async () => {
  await using server = await startRedis()
  using proxy = await startProxy({ port: server.port })
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  await using holdfast = await connectForTest(proxy.url, { commandTimeout: 20_000 })
  const lock = holdfast.lock('job')
  await lock.isLocked()
  vi.useRealTimers()
  proxy.blackHole()
  await proxy.pass()
  expect(await lock.isLocked()).toBe(false)
})
