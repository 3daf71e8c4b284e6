/** What a process has in the lines of a store that orders and ends places itself. */
import { expect, it } from 'vitest'
import { ManualClock } from '../../../../../src/util/clock.js'
import { EngineError, newDelivery } from '../../../../../src/engine/engine.js'
import { LocalEntries } from '../../../../../src/stores/zookeeper/sequential/local-entries.js'
import type {
  SessionAdapter,
  StoreAdapter,
  QueueNode,
} from '../../../../../src/stores/zookeeper/sequential/adapter.js'
import { SessionManager } from '../../../../../src/stores/zookeeper/sequential/session-manager.js'
import { watched } from '../../../../support/staged-engine.js'

const LOCK = { name: 'x', kind: 'lock', owner: 'a:1' } as const
const away = (): Promise<never> =>
  Promise.reject(new EngineError('away', { kind: 'unavailable', outcome: 'unknown' }))

/** A session of which only what these tests need is there. */
function session(leave: () => Promise<boolean> = () => Promise.resolve(true)): SessionAdapter {
  const part: Partial<SessionAdapter> = { state: 'up', deleteNode: leave, listen: () => () => undefined }
  return part as SessionAdapter
}

function held(
  claims: LocalEntries,
  of: SessionAdapter,
  claimant: Parameters<LocalEntries['getOrCreate']>[0] = LOCK,
) {
  const claim = claims.getOrCreate(claimant, of)
  const place = { id: claim.id, path: '/x/1', sequence: 1, kind: claimant.kind } as QueueNode
  claim.markWaiting(place)
  claims.hold(claim, 10_000)
  return { claim, place }
}

it('what is being ended belongs to nobody any more, and is ended once', async () => {
  const clock = new ManualClock()
  const claims = new LocalEntries(clock, { onReleased: () => undefined, onEmpty: () => undefined })
  let [left, isAway] = [0, true]
  const up = session(() => {
    left += 1
    return isAway ? away() : Promise.resolve(true)
  })
  const { claim } = held(claims, up)
  const endings = [claims.discard(claim), claims.discard(claim), claims.discard(claim)]
  await clock.advance(1_000)
  expect(left).toBeLessThan(15)
  const next = claims.getOrCreate(LOCK, up)
  expect(next).not.toBe(claim)
  isAway = false
  await clock.advance(200)
  await Promise.all(endings)
  expect([claim.state, claims.find(LOCK)]).toEqual(['ended', next])
})

it('a renewal that was asked for before does not prolong what its owner has left', () => {
  const clock = new ManualClock()
  const claims = new LocalEntries(clock, { onReleased: () => undefined, onEmpty: () => undefined })
  const { claim } = held(claims, session())
  claims.setExpiry(claim, 2_000)
  claims.extend(claim, 30_000, clock.now() - 1)
  expect(claim.expiresAtMs).toBe(2_000)
  claims.extend(claim, 30_000, clock.now() + 1)
  expect(claim.expiresAtMs).toBe(30_000)
})

it('backs off while the store refuses a deletion and another lock is held', async () => {
  const clock = new ManualClock()
  const claims = new LocalEntries(clock, { onReleased: () => undefined, onEmpty: () => undefined })
  let tries = 0
  const up = session(() => {
    tries += 1
    return Promise.reject(new EngineError('NoAuth', { kind: 'refused', outcome: 'not-applied' }))
  })
  held(claims, up, { ...LOCK, name: 'other' })
  void claims.discard(held(claims, up).claim)
  await clock.advance(9_000)
  // After 0, 0.1, 0.3, 0.7, 1.5, 3.1, 5.1 and 7.1 s.
  expect(tries).toBe(8)
})

it('grants nothing on a reply that arrives after the session was closed', () => {
  const claims = new LocalEntries(new ManualClock(), {
    onReleased: () => undefined,
    onEmpty: () => undefined,
  })
  const claim = claims.getOrCreate(LOCK, { ...session(), state: 'ended' })
  expect(() => {
    claims.grant(claim, 10_000)
  }).toThrow('The ZooKeeper session ended')
  expect(claim.state).toBe('new')
})

it('a reader whose place is gone takes nobody in', () => {
  const claims = new LocalEntries(new ManualClock(), {
    onReleased: () => undefined,
    onEmpty: () => undefined,
  })
  const { claim, place } = held(claims, session(), { ...LOCK, kind: 'read' })
  expect(claims.findActiveReader('x', [place])).toBe(claim)
  expect(claims.findActiveReader('x', [])).toBeUndefined()
})

it('an old refusal of a session is no answer to a new question', async () => {
  const clock = new ManualClock()
  let over = (): void => undefined
  const first: Partial<SessionAdapter> = {
    state: 'ended',
    listen: (listener) => {
      over = () => {
        listener.onEnded()
      }
      return () => undefined
    },
  }
  let refuses = true
  const refusal = new EngineError('QuotaExceeded', { kind: 'refused', outcome: 'not-applied' })
  const store: Partial<StoreAdapter> = {
    open: () => (refuses ? Promise.reject(refusal) : Promise.resolve(session())),
  }
  const nothing = () => undefined
  const sessions = new SessionManager(
    { store: store as StoreAdapter, first: first as SessionAdapter, clock },
    { onDown: nothing, onUp: nothing, onEnded: nothing },
  )
  over()
  await clock.advance(10)
  const refused = watched(sessions.ready(newDelivery()))
  await clock.advance(10)
  expect(refused.error).toBe(refusal)
  refuses = false
  const ready = watched(sessions.ready(newDelivery()))
  await clock.advance(10)
  expect(ready.value).toMatchObject({ state: 'up' })
})
