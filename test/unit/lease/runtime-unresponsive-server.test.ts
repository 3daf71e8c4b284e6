/** The error messages for a server that accepts commands but never replies. */
import { expect, it, vi } from 'vitest'
import { UnavailableError } from '../../../src/errors.ts'
import { MultiLockImpl } from '../../../src/locks/multi-lock.ts'
import { PlainLeaseLock } from '../../../src/locks/single-lock.ts'
import {
  neverReply,
  noConnection,
  runtimeFixture,
  trackPromise,
  type RuntimeFixture,
} from '../../support/intercepting-engine.ts'

/** Makes the engine send commands without ever receiving a reply. */
function stopReplying({ engine, clock }: RuntimeFixture): void {
  engine.interceptor = (operation, run, delivery) => {
    delivery.lastSentAtMs = clock.now()
    return neverReply(operation, run, delivery)
  }
}

/** Returns the error message of an acquire without `waitTime` that fails. */
async function acquireErrorMessage({ clock, lock }: RuntimeFixture): Promise<string> {
  const call = trackPromise(lock().acquire())
  await clock.advance(20_000)
  expect(call.error).toBeInstanceOf(UnavailableError)
  return (call.error as Error).message
}

it('after several unanswered commands, the timeout error says how long the server has been silent', async () => {
  const fixture = runtimeFixture()
  Object.assign(fixture.engine, { connected: true })
  const lease = await fixture.lock('held').acquire()
  stopReplying(fixture)
  expect(await acquireErrorMessage(fixture)).toMatch(
    /^Lock 'x': No answer in time: .*connected, but silent for 1\d s$/,
  )
  // A single attempt reports the same duration.
  const once = trackPromise(fixture.lock().tryAcquire())
  await fixture.clock.advance(3_000)
  expect(String(once.error)).toMatch(/connected, but silent for 23 s$/)
  void lease.release()
})

it('the timeout error does not mention a silent server if it replied recently, even if many concurrent commands time out', async () => {
  const fixture = runtimeFixture()
  Object.assign(fixture.engine, { connected: true })
  for (let round = 0; round < 3; round += 1) {
    stopReplying(fixture)
    const calls = Array.from({ length: 10 }, (_, i) => trackPromise(fixture.lock(String(i)).tryAcquire()))
    await fixture.clock.advance(3_000)
    for (const { error } of calls) expect(String(error)).toMatch(/No answer in time$/)
    fixture.engine.interceptor = (_operation, run) => run()
    await fixture.lock('other').isLocked()
  }
})

it('short waits that end without a reply reopen the connection only after a second of silence', async () => {
  const fixture = runtimeFixture()
  const reopen = vi.fn()
  Object.assign(fixture.engine, { connected: true, reopen })
  stopReplying(fixture)
  const counts = []
  for (let i = 0; i < 5; i++) {
    trackPromise(fixture.lock().acquire({ waitTime: 200 }))
    await fixture.clock.advance(200)
    counts.push(reopen.mock.calls.length)
  }
  expect(counts).toEqual([0, 0, 0, 0, 1])
})

it('the timeout error does not say "connected" if the client is disconnected', async () => {
  const fixture = runtimeFixture()
  Object.assign(fixture.engine, { connected: false })
  stopReplying(fixture)
  expect(await acquireErrorMessage(fixture)).toMatch(/No answer in time$/)
})

it.for([
  [0, 'within 3000 ms (commandTimeout)'],
  [500, 'within 500 ms (waitTime)'],
] as const)(
  'a call with a waitTime of %i whose client never connects names its limit',
  async ([waitTime, limit]) => {
    const { engine, clock, lock } = runtimeFixture()
    engine.interceptor = () => new Promise(() => undefined)
    Object.assign(engine, { endpoint: { address: 'redis:6379', lastError: new Error('ECONNREFUSED') } })
    const call = trackPromise(lock().acquire({ waitTime }))
    await clock.advance(3_000)
    expect(String(call.error)).toContain(`The client did not connect ${limit} (redis:6379): ECONNREFUSED`)
  },
)

it('a call that a connected client has not sent in time does not blame the connection', async () => {
  const { engine, clock, lock } = runtimeFixture()
  engine.interceptor = noConnection
  Object.assign(engine, { connected: true })
  const call = trackPromise(lock().acquire({ waitTime: 500 }))
  await clock.advance(3_000)
  expect(String(call.error)).toMatch(/: The request was not served within 500 ms \(waitTime\)$/)
})

it("a multi-lock whose client never connects names its own waitTime, not one member's share of it", async () => {
  const { engine, clock, runtime } = runtimeFixture()
  engine.interceptor = noConnection
  // Fair locks are acquired one by one.
  const members = ['x', 'y'].map(
    (name) => new PlainLeaseLock(runtime, { type: 'fair', name, displayName: name }, true),
  )
  const call = trackPromise(new MultiLockImpl(runtime, members).acquire({ waitTime: 4_500 }))
  await clock.advance(10_000)
  expect(String(call.error)).toContain('The client did not connect within 4500 ms (waitTime)')
})
