/** Leader election when terms are lost or the server is unavailable. */
import { expect, it } from 'vitest'
import { EngineError } from '../../../src/engine/engine.ts'
import { MemoryEngine } from '../../../src/stores/memory/engine.ts'
import { Runtime } from '../../../src/lease/runtime.ts'
import { LeaderElection } from '../../../src/locks/leader.ts'
import { resolveHoldfastOptions, type HoldfastOptions } from '../../../src/options/options.ts'
import { runtimeFixture, unavailable, trackPromise } from '../../support/intercepting-engine.ts'
import { interceptOnce } from '../../support/interceptors.ts'

const TARGET = { type: 'leader', name: 'x', displayName: 'x' } as const

function election(options?: HoldfastOptions) {
  const fixture = runtimeFixture(options)
  const { clock, store } = fixture
  const operator = new LeaderElection(
    new Runtime(new MemoryEngine(store), resolveHoldfastOptions({ clock })),
    TARGET,
  )
  const pause = (ms: number): Promise<void> =>
    new Promise((resolve) => {
      clock.setTimer(resolve, ms)
    })
  return { ...fixture, pause, operator, leader: new LeaderElection(fixture.runtime, TARGET) }
}

it.each(['returns', 'throws'])(
  'leader.run() restarts a callback that %s before the loss of its term is detected',
  async (how) => {
    const { clock, pause, operator, leader } = election()
    let runs = 0
    const leading = trackPromise(
      leader.run(async () => {
        runs += 1
        await pause(2_000)
        if (runs === 1 && how === 'throws') throw new Error('refused by the guard')
        return runs
      }),
    )
    await clock.advance(500)
    await operator.forceRelease()
    await clock.advance(20_000)
    expect(leading).toEqual({ settled: true, value: 2 })
  },
)

it('leader.run() keeps campaigning for the next term while replicas are unavailable', async () => {
  const { clock, engine, pause, operator, leader } = election()
  let runs = 0
  const leading = trackPromise(
    leader.run(async ({ signal }) => {
      runs += 1
      while (runs === 1 && !signal.aborted) await pause(100)
      return runs
    }),
  )
  await clock.advance(500)
  engine.interceptor = async (operation, run) => {
    const reply = await run()
    if (!operation.op.endsWith('.acquire') || clock.now() > 60_000) return reply
    await pause(20)
    const shortfall = { acks: 0, required: 1 }
    throw new EngineError('0 of 1 confirmed it', { kind: 'unavailable', outcome: 'unknown', shortfall })
  }
  await operator.forceRelease()
  await clock.advance(100_000)
  expect(leading).toEqual({ settled: true, value: 2 })
})

it('leader.run() backs off between campaigns while the server is unavailable', async () => {
  const { clock, engine, pause, operator, leader } = election()
  void leader.run({ waitTime: 0 }, async ({ signal }) => {
    while (!signal.aborted) await pause(100)
  })
  await clock.advance(500)
  let attempts = 0
  engine.interceptor = ({ op }, run) => {
    if (!op.endsWith('.acquire')) return run()
    attempts += 1
    // Ends the test if there is no backoff.
    return attempts > 1_000 ? run() : unavailable('not-applied')
  }
  await operator.forceRelease()
  await clock.advance(20_000)
  expect(attempts).toBeGreaterThan(2)
  expect(attempts).toBeLessThan(40)
})

it("the maxHold option does not limit a leader's term", async () => {
  const { clock, leader } = election({ maxHold: 60_000 })
  const term = await leader.campaign()
  await clock.advance(120_000)
  expect(term.held).toBe(true)
})

it('calling return() on the leader.observe() iterator ends a pending next() and stops polling', async () => {
  const { clock, leader, engine } = election()
  const changes = leader.observe()
  await changes.next()
  const next = trackPromise(changes.next())
  const returned = trackPromise(Promise.resolve(changes.return?.()))
  await clock.advance(0)
  expect([next.value, returned.value]).toEqual([
    { done: true, value: undefined },
    { done: true, value: undefined },
  ])
  const before = engine.requests.length
  await clock.advance(60_000)
  expect(engine.requests).toHaveLength(before)
})

it.each(['abort', 'close()'])('leader.run() stops backing off immediately on %s', async (how) => {
  const { clock, engine, runtime, pause, operator, leader } = election()
  const controller = new AbortController()
  const leading = trackPromise(
    leader.run({ waitTime: 0, signal: controller.signal }, async ({ signal }) => {
      while (!signal.aborted) await pause(100)
    }),
  )
  await clock.advance(500)
  engine.interceptor = ({ op }, run) => (op.endsWith('.acquire') ? unavailable('not-applied') : run())
  await operator.forceRelease()
  await clock.advance(20_000)
  expect(leading.settled).toBe(false)
  if (how === 'close()') void runtime.close()
  else controller.abort()
  await clock.advance(0)
  expect(leading).toMatchObject({ error: { name: how === 'close()' ? 'ClosedError' : 'AbortError' } })
})

it("leader.current() reports the new term's token if the leader changes between its reads", async () => {
  const { engine, leader, operator } = election()
  const first = await operator.campaign()
  let second = first
  interceptOnce(engine, 'lock.inspect', async (_operation, run) => {
    const reply = await run()
    await first.release()
    second = await operator.campaign()
    return reply
  })
  expect(await leader.current()).toMatchObject({ owner: second.owner, token: second.token })
})

it('leader.observe() is woken by a resignation', async () => {
  const { clock, leader, operator } = election()
  const term = await operator.campaign()
  const changes = leader.observe()
  await changes.next()
  const next = trackPromise(changes.next())
  await clock.advance(100)
  expect(next.settled).toBe(false)
  await term.resign()
  await clock.advance(0)
  expect(next.value).toEqual({ done: false, value: undefined })
})

it('leader.observe() yields nothing during an outage, and then the new leader', async () => {
  const { clock, engine, leader, operator } = election()
  const first = await operator.campaign()
  const changes = leader.observe()
  await changes.next()
  engine.interceptor = () => unavailable('not-applied')
  const next = trackPromise(changes.next())
  await first.release()
  const second = await operator.campaign()
  await clock.advance(20_000)
  expect(next.settled).toBe(false)
  engine.interceptor = (_operation, run) => run()
  await clock.advance(5_000)
  expect(next.value?.value).toMatchObject({ owner: second.owner, token: second.token })
})

it('leader.observe() throws if the server refuses the query', async () => {
  const { clock, engine, leader } = election()
  engine.interceptor = () =>
    Promise.reject(new EngineError('NOPERM', { kind: 'refused', outcome: 'not-applied' }))
  const next = trackPromise(leader.observe().next())
  await clock.advance(0)
  expect(next.error).toMatchObject({ code: 'HOLDFAST_UNAVAILABLE', cause: { message: 'NOPERM' } })
})

it('leader.observe() throws the reason of a signal that is already aborted, without a query', async () => {
  const { engine, leader } = election()
  await expect(leader.observe({ signal: AbortSignal.abort('shutdown') }).next()).rejects.toBe('shutdown')
  expect(engine.requests).toEqual([])
})

it('leader.observe() throws the reason of its abort, even if the pending query then fails', async () => {
  const { engine, leader } = election()
  const controller = new AbortController()
  engine.interceptor = () => {
    controller.abort('shutdown')
    return Promise.reject(new EngineError('closed', { kind: 'refused', outcome: 'not-applied' }))
  }
  await expect(leader.observe({ signal: controller.signal }).next()).rejects.toBe('shutdown')
})
