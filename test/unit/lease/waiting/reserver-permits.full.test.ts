/** Reservations by large semaphore requests that a long job blocks. These tests simulate thousands of grants. */
import { describe, expect, it } from 'vitest'
import { trackPromise } from '../../../support/intercepting-engine.ts'
import { createFixture, leased, unleased } from './reserver-fixture.ts'

describe.each([
  ['semaphore', unleased],
  ['permit semaphore', leased],
])('when a long job blocks a request for all permits of a %s', (_, permits) => {
  async function blocked() {
    const fixture = createFixture()
    await permits(1)(fixture.start().holdfast)
    await fixture.startOverlappingLoops(permits(1), 300)
    trackPromise(permits(4)(fixture.start().holdfast))
    await fixture.clock.advance(2_000)
    return fixture
  }

  it('a smaller request on a slow connection is granted if enough permits are free', async () => {
    const fixture = await blocked()
    // Low-latency callers take each permit as soon as it is released.
    for (let i = 0; i < 3; i++) fixture.loop(permits(1), 300)
    expect(await fixture.timeToSettle(permits(3)(fixture.start(10).holdfast))).toBeLessThan(10_000)
  })

  it('additional blocked requests do not starve a small request', async () => {
    const fixture = await blocked()
    fixture.state.running = false
    await fixture.clock.advance(6_000)
    await fixture.timeToSettle(permits(1)(fixture.start().holdfast))
    for (const requested of [3, 3, 4]) trackPromise(permits(requested)(fixture.start().holdfast))
    await fixture.clock.advance(30_000)
    const { holdfast } = fixture.start(10, { messages: false })
    for (let i = 0; i < 4; i++) {
      const use = permits(1)(holdfast).then((held) => held.release())
      expect(await fixture.timeToSettle(use)).toBeLessThan(12_000)
      await fixture.clock.advance(3_000)
    }
  })
})

describe.each([
  ['semaphore', unleased],
  ['permit semaphore', leased],
])('small requests on a %s, while a large request from the same process is waiting,', (_, permits) => {
  /** A long job holds one permit, and a request for all four competes with local loops. */
  async function blocked({ loops = 1, ownJob = false, messages = true, delayMs = 0 } = {}) {
    const fixture = createFixture()
    const { holdfast } = fixture.start(delayMs, { messages })
    const job = trackPromise(permits(1)(ownJob ? holdfast : fixture.start().holdfast))
    await fixture.clock.advance(100)
    const large = trackPromise(permits(4)(holdfast))
    for (let i = 0; i < loops; i++) fixture.loop(permits(1), 10 + i, holdfast)
    /** Advances by `seconds` and returns the lowest number of loop iterations in any one second. */
    const slowestSecond = async (seconds: number): Promise<number> => {
      const counts: number[] = []
      while (counts.length < seconds) {
        const before = fixture.state.iterations
        await fixture.clock.advance(1_000)
        counts.push(fixture.state.iterations - before)
      }
      return Math.min(...counts)
    }
    return { ...fixture, holdfast, job, large, slowestSecond }
  }

  // Both semaphores use one local queue, so the variations are divided between them.
  const variations =
    permits === leased ? [{ loops: 3 }, { messages: false }] : [{ ownJob: true }, { delayMs: 1 }]
  it.each([{ ownJob: false }, ...variations])(
    'are granted without starving the large request (%o)',
    async (options) => {
      const fixture = await blocked(options)
      expect(await fixture.slowestSecond(16)).toBeGreaterThan(50)
      for (let i = 0; i < 120 && fixture.reservation()?.permits !== 4; i++) await fixture.clock.advance(100)
      await fixture.clock.advance(100)
      expect([fixture.large.settled, fixture.reservation()?.permits]).toEqual([false, 4])
      await fixture.job.value?.release()
      await fixture.clock.advance(30)
      expect(fixture.large.value).toBeDefined()
    },
  )

  it.each([1, 3])(
    'keep other processes blocked until the reservation gives way (%i loops)',
    async (loops) => {
      const fixture = await blocked({ loops, delayMs: 1 })
      await fixture.clock.advance(1_200)
      const waitedMs = await fixture.timeToSettle(permits(1)(fixture.start().holdfast))
      expect(waitedMs).toBeGreaterThan(500)
      expect(waitedMs).toBeLessThan(1_500)
    },
  )

  it("resume when the large request's reservation gives way, even if one keeps its permit", async () => {
    const fixture = await blocked()
    await fixture.clock.advance(1_200)
    expect(await fixture.timeToSettle(permits(1)(fixture.holdfast))).toBeLessThan(100)
    await fixture.clock.advance(1_000)
    expect(await fixture.slowestSecond(8)).toBeGreaterThan(50)
  })

  it('are blocked by the reservation of an older waiter in another process', async () => {
    const fixture = createFixture()
    await permits(1)(fixture.start().holdfast)
    trackPromise(permits(4)(fixture.start().holdfast))
    await fixture.clock.advance(600)
    const { holdfast } = fixture.start()
    trackPromise(permits(4)(holdfast))
    fixture.loop(permits(1), 10, holdfast)
    await fixture.clock.advance(500)
    const iterations = fixture.state.iterations
    await fixture.clock.advance(800)
    expect(fixture.state.iterations).toBe(iterations)
  })

  it.each([300, 4_500])(
    'do not starve the large request when all processes hold permits for %i ms',
    async (holdMs) => {
      const fixture = createFixture()
      const { holdfast } = fixture.start(1)
      for (const each of [holdfast, undefined, holdfast, undefined]) {
        fixture.loop(permits(1), holdMs, each)
        await fixture.clock.advance(holdMs / 4)
      }
      const boundMs = Math.max(1_000, holdMs) + 2 * holdMs + 250 + (holdMs > 1_000 ? 5 * holdMs + 2_000 : 0)
      expect(await fixture.timeToSettle(permits(4)(holdfast), 60_000)).toBeLessThan(boundMs)
    },
  )
})
