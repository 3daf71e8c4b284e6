/**
 * Compensation for acquires that the caller has abandoned: what is undone, in which order, and what is never
 * sent.
 */
import { describe, expect, test } from 'vitest'
import { ManualClock, type Holdfast } from '../../../src/index.ts'
import { simulateEachTest } from '../../sim/each-test.ts'
import { eventually } from '../../support/eventually.ts'
import type { Proxy, Request } from '../../support/proxy.ts'
import { openFixture, type RedisFixture } from '../support/fixture.ts'
import { markHandled, IDLE, untilSettled, untilCompensated } from '../support/helpers.ts'
import { answers, sends, loadScripts } from '../support/requests.ts'

simulateEachTest()

const NAME = 'orders:42'
const FAMILIES = ['lock', 'mutex'] as const
const LIBRARIES = ['ioredis', 'node-redis'] as const
type Library = (typeof LIBRARIES)[number]
const REASON = new Error('the caller went away')

const CASES = FAMILIES.flatMap((family) => LIBRARIES.map((library) => ({ family, library })))

async function behindProxy(
  fixture: RedisFixture,
  library: Library,
  options: { readonly clock?: ManualClock; readonly commandTimeout?: number } = {},
): Promise<readonly [Proxy, Holdfast]> {
  const proxy = await fixture.proxy()
  const client =
    library === 'ioredis' ? fixture.ioredis({ port: proxy.port }) : await fixture.nodeRedis(proxy.port)
  const holdfast = fixture.holdfast(options, client)
  await holdfast.lock(NAME).isLocked()
  return [proxy, holdfast]
}

describe.each(CASES)('$family, $library', ({ family, library }) => {
  test('the lock stays free if a delayed acquire reaches the server after the release that was sent to undo it', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const [proxy, holdfast] = await behindProxy(fixture, library)
    const onFirst = ({ connection }: Request): boolean => connection === 1
    const late = proxy.holdRequests((request) => onFirst(request) && sends('acquire')(request))
    const behind = proxy.holdRequests((request) => onFirst(request) && sends('release')(request))
    const controller = new AbortController()
    const got = markHandled(holdfast[family](NAME).acquire({ signal: controller.signal }))
    await late.caught()
    controller.abort(REASON)
    await expect(got).rejects.toBe(REASON)
    expect(holdfast.stats().compensating).toBe(1)
    await eventually(
      () => proxy.count(sends('release')) === 1,
      'the compensating release is queued after the acquire',
    )

    // The compensating release overtakes the acquire on a new connection.
    proxy.cutClients()
    await untilCompensated(holdfast)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    const before = await fixture.scriptCount()
    late.release()
    await eventually(async () => (await fixture.scriptCount()) > before, 'the late acquire has run')
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    const next = await fixture.holdfast()[family](NAME).tryAcquire()
    expect(next?.held).toBe(true)
    behind.release()
    await eventually(async () => (await fixture.scriptCount()) > before + 2, 'the late release has run')
    expect(await next?.release()).toBe('released')
    expect(holdfast.stats()).toEqual(IDLE)
  })

  test('an acquire that is still unanswered when waitTime ends is undone and not resent', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const [proxy, holdfast] = await behindProxy(fixture, library)
    const gate = proxy.holdRequests(sends('acquire'))
    const got = holdfast[family](NAME).acquire({ waitTime: 150 })
    await expect(got).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
    gate.release()
    await untilCompensated(holdfast)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    expect(proxy.count(sends('acquire'))).toBe(1)
  })

  test('an acquire is not resent with EVAL if it was aborted before the server replied NOSCRIPT', async () => {
    await using fixture = await openFixture()
    await loadScripts(fixture)
    const [proxy, holdfast] = await behindProxy(fixture, library)
    const lock = holdfast[family](NAME)
    await (await lock.acquire()).release()
    await fixture.command('SCRIPT', 'FLUSH')
    const before = proxy.count(sends('acquire'))
    const gate = proxy.holdReplies(answers('acquire'))
    const controller = new AbortController()
    const got = markHandled(lock.acquire({ signal: controller.signal }))
    await gate.caught()
    controller.abort(REASON)
    await expect(got).rejects.toBe(REASON)
    gate.release()
    await untilCompensated(holdfast)
    expect(proxy.count(sends('acquire')) - before).toBe(1)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
    expect(await fixture.holdfast()[family](NAME).tryAcquire()).not.toBeNull()
  })

  test("the lock stays free if a timed-out acquire's EVAL reaches the server after the release that was sent to undo it", async () => {
    await using fixture = await openFixture()
    const [proxy, holdfast] = await behindProxy(fixture, library)
    const gate = proxy.holdRequests((request) => request.name === 'EVAL' && sends('acquire')(request))
    const got = markHandled(holdfast[family](NAME).acquire({ waitTime: 150 }))
    const evaluation = await gate.caught()
    await expect(got).rejects.toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', outcome: 'unknown' })
    // The acquire is lost with its connection, and a duplicate arrives after the compensation.
    gate.drop()
    proxy.cutAll()
    await untilCompensated(holdfast)
    if (evaluation === undefined) throw new Error('the proxy held no request')
    await proxy.sendAgain(evaluation)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  })

  test('acquire(), extend() and release() resend their script after SCRIPT FLUSH', async () => {
    await using fixture = await openFixture()
    const [proxy, holdfast] = await behindProxy(fixture, library)
    const lock = holdfast[family](NAME)
    const lease = await lock.acquire()
    await fixture.command('SCRIPT', 'FLUSH')
    await lease.extend(20_000)
    await fixture.command('SCRIPT', 'FLUSH')
    expect(await lease.release()).toBe('released')
    for (const step of ['acquire', 'renew', 'release'] as const) expect(proxy.count(sends(step))).toBe(2)
    expect(await fixture.command('EXISTS', NAME)).toBe(0)
  })
})

describe.each(FAMILIES)('%s', (family) => {
  const DELAYS: readonly (readonly [string, (clock: ManualClock) => Promise<void> | void])[] = [
    ['took longer than its lease to arrive', (clock) => clock.advance(9_950)],
    ['expired during machine sleep', (clock) => clock.sleepMachine(9_950)],
  ]

  test.each(DELAYS)(
    'Holdfast releases a grant that %s, and then acquires the lock again with a new owner id',
    async (_how, age) => {
      await using fixture = await openFixture()
      await loadScripts(fixture)
      const clock = new ManualClock()
      const [proxy, holdfast] = await behindProxy(fixture, 'ioredis', { clock, commandTimeout: 60_000 })
      const granted = fixture.record('holdfast:acquire:granted')
      for (const call of ['acquire', 'tryAcquire'] as const) {
        const gate = proxy.holdReplies(answers('acquire'))
        const getting = holdfast[family](NAME)[call]({ leaseTime: 10_000 })
        await gate.caught()
        const [stale] = proxy.requests.filter(sends('acquire')).slice(-1)
        await age(clock)
        gate.release()
        await untilSettled(clock, getting)
        const lease = await getting
        expect(lease?.held).toBe(true)
        expect(lease?.remaining).toBeGreaterThan(9_000)
        // The owner id of a released grant is never reused.
        expect(stale?.argv).not.toContain(lease?.owner)
        await untilCompensated(holdfast)
        const type = family === 'lock' ? 'HKEYS' : 'GET'
        expect(String(await fixture.command(type, NAME))).toBe(lease?.owner)
        expect(await lease?.release()).toBe('released')
        expect(await fixture.command('EXISTS', NAME)).toBe(0)
        if (stale === undefined) throw new Error('nothing was sent')
        expect(await proxy.sendAgain(stale)).toBe(-2)
      }
      expect(granted).toHaveLength(2)
      expect(proxy.count(sends('acquire'))).toBe(4)
    },
  )
})
