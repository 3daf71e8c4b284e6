/** What an overloaded queue leaves to other processes. `open-loop.full.test.ts` shows what that achieves. */
import { afterEach, describe, expect, test, vi } from 'vitest'
import { connect, ManualClock, type Holdfast } from '../../../../src/index.ts'
import { Overload } from '../../../../src/lease/waiting/overload.ts'
import { WakeupSubscription } from '../../../../src/lease/waiting/wakeup-subscription.ts'
import { Yielding } from '../../../../src/lease/waiting/yielding.ts'
import { pause } from '../../../../src/util/clock.ts'
import { engineOf } from '../../../contract/latency-environment.ts'
import { trackPromise } from '../../../support/intercepting-engine.ts'

interface Acquirable {
  acquire(options: { pollInterval?: number }): Promise<{ release(): Promise<unknown> }>
}

const OBJECTS: Record<string, (holdfast: Holdfast) => Acquirable> = {
  lock: (holdfast) => holdfast.lock('a'),
  semaphore: (holdfast) => holdfast.semaphore('a', { permits: 1 }),
}

afterEach(() => vi.restoreAllMocks())

describe.each(Object.entries(OBJECTS))('an overloaded queue for a %s', (_, make) => {
  /** Another process holds the object. The requests of the overloaded one take 10 ms. */
  async function setUp() {
    const clock = new ManualClock()
    const url = `memory:${crypto.randomUUID()}`
    const [holder, waiter] = [await connect(url, { clock }), await connect(url, { clock })]
    const engine = Object.assign(engineOf(waiter), { endpoint: { address: 'elsewhere' } })
    const execute = engine.execute.bind(engine)
    const { mock } = vi
      .spyOn(engine, 'execute')
      .mockImplementation((...args) => pause(clock, 10, true).then(() => execute(...args)))
    const sent = (suffix: string) => mock.calls.map(([each]) => each).filter(({ op }) => op.endsWith(suffix))
    const rival = make(holder)
    const held = await rival.acquire({})
    vi.spyOn(Overload.prototype, 'isActive', 'get').mockReturnValue(true)
    return { clock, rival, held, object: make(waiter), sent }
  }

  test('claims no wait in its attempts for 250 ms after a refusal', async () => {
    const { clock, object, sent } = await setUp()
    const claims = () => sent('.acquire').map((attempt) => ('waitedMs' in attempt ? attempt.waitedMs : NaN))
    void object.acquire({ pollInterval: 100 })
    await clock.advance(250)
    expect(claims().length).toBeGreaterThan(1)
    expect(new Set(claims())).toEqual(new Set([0]))
    await clock.advance(250)
    expect(claims().at(-1)).toBeGreaterThan(250)
  })

  test.each([true, false])('reserves when it is overtaken, unless it claims no wait: %s', async (yields) => {
    const { clock, rival, held, object, sent } = await setUp()
    vi.spyOn(Yielding.prototype, 'claimsNoWait', 'get').mockReturnValue(yields)
    void object.acquire({})
    await clock.advance(1_500)
    await held.release()
    void rival.acquire({})
    await clock.advance(100)
    expect(sent('reservation.set').length === 0).toBe(yields)
  })

  test('takes a turn that it has left open, if nobody else does', async () => {
    const { clock, held, object } = await setUp()
    vi.spyOn(WakeupSubscription.prototype, 'countOtherSubscribers').mockResolvedValue(1)
    const [first, second] = [trackPromise(object.acquire({})), trackPromise(object.acquire({}))]
    await clock.advance(100)
    await held.release()
    await clock.advance(100)
    void first.value?.release()
    await clock.advance(50)
    expect([first.settled, second.settled]).toEqual([true, false])
    await clock.advance(50)
    expect(second.value).toBeDefined()
  })
})
