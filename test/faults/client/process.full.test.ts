/** Holdfast must neither keep a process alive nor crash it. */
import { expect, test } from 'vitest'
import { Child } from '../child.js'
import { openFixture } from '../support/fixture.js'

test.each(['ioredis', 'node-redis'])(
  'fault 109: a process that still holds locks exits once its %s client is closed',
  async (library) => {
    await using fixture = await openFixture()
    await fixture.command('HSET', 'taken before', '0a1b2c3d-0001-4000-8000-00000000e15e:7', 1)
    await using child = new Child('leaves-lock', [library, String(fixture.port)])
    expect(await child.ended, child.errors).toEqual({ code: 0, signal: null })
    expect(child.lines).toEqual(['holds and has waited'])
    expect(child.errors).toBe('')
    // The process exited without releasing the locks.
    expect(await fixture.command('EXISTS', 'with a watchdog', 'with a lease time')).toBe(2)
  },
)

test('fault 114: a process survives a server crash and resumes locking after the restart', async () => {
  await using fixture = await openFixture()
  await fixture.command('HSET', 'taken before', '0a1b2c3d-0001-4000-8000-00000000e15e:7', 1)
  await using child = new Child('loses-server', [String(fixture.port)], ['--unhandled-rejections=strict'])
  await child.printed('served')
  await fixture.server.kill()
  await child.printed('lost')
  await child.printed('HOLDFAST_UNAVAILABLE')
  await fixture.server.start()
  await child.printed('got what was taken before')
  const away = child.lines.indexOf('HOLDFAST_UNAVAILABLE')
  await expect.poll(() => child.lines.lastIndexOf('served'), { timeout: 15_000 }).toBeGreaterThan(away)
  child.kill('SIGTERM')
  expect(await child.ended, child.errors).toEqual({ code: null, signal: 'SIGTERM' })
  expect(child.errors).toBe('')
})
