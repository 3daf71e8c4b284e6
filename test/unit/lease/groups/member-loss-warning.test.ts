/** A member that is lost before its group is granted had no holder, so it must not cause a warning. */
import { expect, it } from 'vitest'
import { MultiLockImpl } from '../../../../src/locks/multi-lock.ts'
import { PlainLeaseLock } from '../../../../src/locks/single-lock.ts'
import { eventLoopTurns } from '../../../contract/concurrency.ts'
import { collectWarnings } from '../../../contract/events.ts'
import { trackPromise } from '../../../support/intercepting-engine.ts'
import { interceptOnce } from '../../../support/interceptors.ts'
import { quorumFixture, sleepOn, type QuorumFixture } from '../../../support/quorum-fixture.ts'

function lockOnServer({ runtimes }: QuorumFixture, index: number, name = 'x'): PlainLeaseLock {
  const runtime = runtimes[index]
  if (runtime === undefined) throw new Error(`There is no server ${index}`)
  return new PlainLeaseLock(runtime, { type: 'lock', name, displayName: name }, true)
}

/** Removes the lock `x` from every server, and lets its holders find out through a reconnect. */
async function loseEverywhere(fixture: QuorumFixture): Promise<void> {
  for (const [index, engine] of fixture.engines.entries()) {
    await lockOnServer(fixture, index).forceRelease()
    for (const listener of engine.reconnectListeners) listener()
  }
  await fixture.clock.advance(0)
  await eventLoopTurns()
}

/** Returns a multi-lock whose second member is granted only after 10 ms. */
function withSlowMember(fixture: QuorumFixture, first: PlainLeaseLock | QuorumFixture['red']): MultiLockImpl {
  let isDelayed = false
  fixture.engines[2].interceptor = (operation, run) => {
    if (isDelayed || operation.op !== 'lock.acquire' || operation.name !== 'y') return run()
    isDelayed = true
    return sleepOn(fixture.clock, 10).then(run)
  }
  return new MultiLockImpl(fixture.runtime, [first, lockOnServer(fixture, 2, 'y')])
}

const GROUPS = {
  'a vote of a red lock': ({ clock, engines, red }: QuorumFixture) => {
    for (const engine of engines.slice(1))
      interceptOnce(engine, 'lock.acquire', (_, run) => sleepOn(clock, 10).then(run))
    return red
  },
  'a lock in a multi-lock': (fixture: QuorumFixture) => withSlowMember(fixture, lockOnServer(fixture, 0)),
  'a red lock in a multi-lock': (fixture: QuorumFixture) => withSlowMember(fixture, fixture.red),
}

it.for(Object.entries(GROUPS))('losing %s warns only after the caller has the lease', async ([, create]) => {
  const fixture = quorumFixture({ separateServers: true })
  const { clock } = fixture
  const warnings = collectWarnings('x')
  const acquiring = trackPromise(
    create(fixture)
      .acquire()
      .then((lease) => lease.lock),
  )
  await clock.advance(1)
  expect([await lockOnServer(fixture, 0).isLocked(), acquiring.settled]).toEqual([true, false])
  await loseEverywhere(fixture)
  await clock.advance(100)
  expect(warnings).toEqual([])

  expect(acquiring.value).toBeDefined()
  const laterWarnings = collectWarnings(acquiring.value ?? '')
  await loseEverywhere(fixture)
  await clock.advance(11_000)
  await eventLoopTurns()
  expect(laterWarnings).toMatchObject([{ code: 'HOLDFAST_LEASE_LOST' }])
})
