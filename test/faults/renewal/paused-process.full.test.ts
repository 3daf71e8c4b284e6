/** Holders whose process is blocked or stopped, and processes that must survive a lost lease. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { Child } from '../child.js'
import { channelOf, openFixture, type RedisFixture } from '../support/fixture.js'
import { blockEventLoop, ttl, untilSubscribed } from '../support/helpers.js'
import { sends } from '../support/requests.js'

const NAME = 'orders:42'
const LEASE_MS = 900
const STRICT = ['--unhandled-rejections=strict']

/** Starts a holder in a child process. */
function startHolder(port: number, lease: number = LEASE_MS): Child {
  return new Child('holds-lock', [String(port), String(lease)], STRICT)
}

test("fault 1: a lease expires and is not renewed after the event loop was blocked past the lease's expiry", async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  const holdfast = fixture.holdfast({ lockWatchdogTimeout: LEASE_MS }, fixture.ioredis({ port: proxy.port }))
  const lost = fixture.record('holdfast:lost')
  const lease = await holdfast.lock(NAME).acquire()
  const other = await holdfast.lock('another').acquire()
  const { signal } = lease
  // The next owner runs in another process, which is not blocked.
  await using second = startHolder(fixture.port, 30_000)
  await untilSubscribed(fixture, channelOf(NAME))

  const before = proxy.count(sends('renew'))
  blockEventLoop(2 * LEASE_MS)
  // `held` checks the clock, so it is false before any timer has run.
  expect(other.held).toBe(false)
  expect(() => other.assertHeld()).toThrow(expect.objectContaining({ code: 'HOLDFAST_LEASE_LOST' }) as Error)
  expect(signal.aborted).toBe(false)
  // A new timer fires after the overdue ones.
  await sleep(0)
  expect(signal.aborted).toBe(true)
  expect(signal.reason).toMatchObject({ code: 'HOLDFAST_LEASE_LOST', reason: 'expired', lock: NAME })

  await second.printed('holding')
  expect(await lease.release()).toBe('expired')
  expect(await other.release()).toBe('expired')
  expect(proxy.count(sends('renew'))).toBe(before)
  expect(lost.map(({ lock }) => lock).sort()).toEqual(['another', NAME])
  expect(await fixture.command('HKEYS', NAME)).toEqual([second.lines[0]])
  expect(await ttl(fixture, NAME)).toBeGreaterThan(LEASE_MS)
})

test('fault 2: a process resumed after SIGSTOP sees at once that its lease has expired', async () => {
  await using fixture = await openFixture()
  const proxy = await fixture.proxy()
  await using child = startHolder(proxy.port)
  await child.printed('holding')
  child.kill('SIGSTOP')
  const second = await fixture.holdfast().lock(NAME).acquire()
  const before = proxy.count(sends('renew'))

  // The pending signal makes the child read `held` as soon as it resumes, before its overdue timers run.
  child.kill('SIGUSR2')
  child.kill('SIGCONT')
  await eventually(() => child.lines.length > 2, 'the child reports `held`')
  expect(child.lines.slice(2)).toEqual(['held false'])
  child.kill('SIGTERM')
  expect(await child.ended).toEqual({ code: 0, signal: null })
  expect(child.lines.slice(3)).toEqual(['release expired'])
  expect(proxy.count(sends('renew'))).toBe(before)
  expect(second.held).toBe(true)
  expect(await fixture.command('HKEYS', NAME)).toEqual([second.owner])
})

interface Disruption {
  readonly label: string
  /** Causes the disruption, and resolves once the lease is lost. */
  readonly make: (fixture: RedisFixture, child: Child) => Promise<unknown>
  readonly outcome: string
}

const DISRUPTIONS: readonly Disruption[] = [
  {
    label: 'a blocked event loop',
    make: (_fixture, child) => {
      child.kill('SIGHUP')
      return child.printed('held false')
    },
    outcome: 'expired',
  },
  {
    label: 'a busy server',
    make: async (fixture, child) => {
      await fixture.command('CONFIG', 'SET', 'busy-reply-threshold', 10)
      fixture.server.send('EVAL', 'while true do end', 0).catch(() => undefined)
      await untilLost(child)
      await fixture.command('SCRIPT', 'KILL')
    },
    outcome: 'expired',
  },
  {
    label: 'a frozen server',
    make: async (fixture, child) => {
      fixture.server.pause()
      await untilLost(child)
      fixture.server.resume()
    },
    outcome: 'expired',
  },
  {
    label: 'a deleted key',
    make: async (fixture, child) => {
      await fixture.command('DEL', NAME)
      await untilLost(child)
    },
    outcome: 'stolen',
  },
  {
    label: 'an outage',
    make: async (fixture, child) => {
      await fixture.server.kill()
      await untilLost(child)
      await fixture.server.start()
    },
    outcome: 'expired',
  },
]

/** Polls the child until it reports that it no longer holds the lock. */
async function untilLost(child: Child): Promise<void> {
  await eventually(async () => {
    child.kill('SIGUSR2')
    await sleep(50)
    return child.lines.includes('held false')
  }, 'the child reports the loss')
}

test.concurrent.each(DISRUPTIONS)(
  'fault 11: a process with no error listeners survives $label',
  async (row) => {
    await using fixture = await openFixture()
    await using child = startHolder(fixture.port)
    await child.printed('holding')
    await row.make(fixture, child)
    child.kill('SIGTERM')
    expect(await child.ended).toEqual({ code: 0, signal: null })
    expect(child.lines.at(-1)).toBe(`release ${row.outcome}`)
    expect(child.errors).not.toMatch(/UnhandledPromiseRejection|Uncaught|triggerUncaughtException/)
  },
)
