/** Holders whose process is blocked or stopped, and processes that must survive a lost lease. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { eventually } from '../../support/eventually.js'
import { Child } from '../child.js'
import { channelOf, openScene, type Scene } from '../support/fixture.js'
import { block, ttl, untilHeard } from '../support/helpers.js'
import { sends } from '../support/requests.js'

const NAME = 'orders:42'
const LEASE = 900
const STRICT = ['--unhandled-rejections=strict']

/** Starts a holder in a child process. */
function startHolder(port: number, lease: number = LEASE): Child {
  return new Child('holds-lock', [String(port), String(lease)], STRICT)
}

test('fault 1: a lease expires and is not renewed after the event loop was blocked past its end', async () => {
  await using scene = await openScene()
  const proxy = await scene.proxy()
  const holdfast = scene.holdfast({ lockWatchdogTimeout: LEASE }, scene.ioredis({ port: proxy.port }))
  const lost = scene.hear('holdfast:lost')
  const lease = await holdfast.lock(NAME).acquire()
  const other = await holdfast.lock('another').acquire()
  const { signal } = lease
  // The next owner runs in another process, which is not blocked.
  await using second = startHolder(scene.port, 30_000)
  await untilHeard(scene, channelOf(NAME))

  const before = proxy.count(sends('renew'))
  block(2 * LEASE)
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
  expect(await scene.command('HKEYS', NAME)).toEqual([second.lines[0]])
  expect(await ttl(scene, NAME)).toBeGreaterThan(LEASE)
})

test('fault 2: a process resumed after SIGSTOP sees at once that its lease has expired', async () => {
  await using scene = await openScene()
  const proxy = await scene.proxy()
  await using child = startHolder(proxy.port)
  await child.printed('holding')
  child.kill('SIGSTOP')
  const second = await scene.holdfast().lock(NAME).acquire()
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
  expect(await scene.command('HKEYS', NAME)).toEqual([second.owner])
})

interface Trouble {
  readonly trouble: string
  /** Causes the disruption, and resolves once the lease is lost. */
  readonly make: (scene: Scene, child: Child) => Promise<unknown>
  readonly outcome: string
}

const TROUBLES: readonly Trouble[] = [
  {
    trouble: 'a blocked event loop',
    make: (_scene, child) => {
      child.kill('SIGHUP')
      return child.printed('held false')
    },
    outcome: 'expired',
  },
  {
    trouble: 'a busy server',
    make: async (scene, child) => {
      await scene.command('CONFIG', 'SET', 'busy-reply-threshold', 10)
      scene.server.send('EVAL', 'while true do end', 0).catch(() => undefined)
      await untilLost(child)
      await scene.command('SCRIPT', 'KILL')
    },
    outcome: 'expired',
  },
  {
    trouble: 'a frozen server',
    make: async (scene, child) => {
      scene.server.pause()
      await untilLost(child)
      scene.server.resume()
    },
    outcome: 'expired',
  },
  {
    trouble: 'a deleted key',
    make: async (scene, child) => {
      await scene.command('DEL', NAME)
      await untilLost(child)
    },
    outcome: 'stolen',
  },
  {
    trouble: 'an outage',
    make: async (scene, child) => {
      await scene.server.kill()
      await untilLost(child)
      await scene.server.start()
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

test.concurrent.each(TROUBLES)(
  'fault 11: a process with no error listeners survives $trouble',
  async (row) => {
    await using scene = await openScene()
    await using child = startHolder(scene.port)
    await child.printed('holding')
    await row.make(scene, child)
    child.kill('SIGTERM')
    expect(await child.ended).toEqual({ code: 0, signal: null })
    expect(child.lines.at(-1)).toBe(`release ${row.outcome}`)
    expect(child.errors).not.toMatch(/UnhandledPromiseRejection|Uncaught|triggerUncaughtException/)
  },
)
