/** Tests how the checker treats failovers and expiry, on synthetic histories. */
import { describe, expect, test } from 'vitest'
import { parseArguments } from '../../../safety/arguments.js'
import { expectations } from '../../../safety/expected.js'
import { regrants } from '../../../safety/liveness.js'
import type { Why } from '../../../safety/reasons.js'
import { pageOf } from '../../../safety/report-page.js'
import { SHAPES } from '../../../safety/shape.js'
import { A, B, Chronicle, LOCK, TTL } from './chronicle.js'

const chronicle = (): Chronicle => new Chronicle()

/**
 * A is granted at 10 with the deadline 998, the writes from `from` to `to` are rolled back, and B is granted at
 * 300.
 */
const met = (from: number, to: number, why: Why): Chronicle =>
  chronicle().grant(10, '1.1#1', A).world(to, { is: 'rolled-back', from, why }).grant(300, '2.1#1', B)

describe('a rollback in the history', () => {
  test('explains an overlap with a grant that it lost, and names the cause', () => {
    const history = met(5, 200, 'alone').release(400, '1.1#1', 'stolen').release(500, '2.1#1')
    expect(history.found).toEqual([])
    expect(history.overlaps).toEqual([{ from: 300, to: 400, why: 'alone' }])
    expect(expectations(history.story)).toEqual([{ why: 'alone', overlaps: 1, ms: 100 }])
  })

  test('does not explain an overlap with a grant made shortly before it', () => {
    const history = met(60, 200, 'alone').release(400, '1.1#1').release(500, '2.1#1')
    expect(history.found).toEqual(['overlap'])
    expect(expectations(history.story)).toEqual([{ why: 'alone', overlaps: 0, ms: 0 }])
  })

  test('does not explain a lost grant if it can only have lost renewals', () => {
    const history = met(5, 200, 'renewals').release(400, '1.1#1').release(500, '2.1#1')
    expect(history.found).toEqual(['overlap'])
  })

  test.each([
    ['a renewal', (history: Chronicle) => history.call(160, '1.1#1', { is: 'until', until: 1_148 })],
    ['a nested entry', (history: Chronicle) => history.take(160, '1.1#2', { owner: A, parent: '1.1#1' })],
  ])('explains an overlap after the old deadline if %s was lost', (_what, renew) => {
    const history = renew(chronicle().grant(10, '1.1#1', A))
      .world(200, { is: 'rolled-back', from: 150, why: 'renewals' })
      .grant(1_020, '2.1#1', B)
    expect(history.found).toEqual([])
    expect(history.overlaps).toEqual([{ from: 1_020, to: 1_148, why: 'renewals' }])
  })

  test('explains no overlap if the lease was renewed afterwards', () => {
    const history = met(5, 200, 'alone')
      .call(250, '1.1#1', { is: 'until', until: 2_000 })
      .call(1_190, '2.1#1', { is: 'until', until: 2_100 })
      .release(1_900, '1.1#1')
    expect(history.release(1_950, '2.1#1').found).toEqual(['overlap'])
    expect(history.overlaps).toEqual([{ from: 300, to: 1_900 }])
  })

  test('explains `stolen` only for a holder whose grant it lost', () => {
    const told = (from: number): Chronicle =>
      chronicle()
        .grant(10, '1.1#1', A)
        .world(200, { is: 'rolled-back', from, why: 'alone' })
        .call(300, '1.1#1', { is: 'lost', reason: 'stolen' })
        .release(310, '1.1#1', 'stolen')
    expect(told(5).found).toEqual([])
    expect(told(100).found).toEqual(['theft'])
  })

  test.each([
    ['is excused if the grant was lost and its token repeated', 'alone', 5, []],
    ['is reported if the grant preceded the rollback', 'alone', 60, ['fence']],
    ['is reported if the replicas had the grant', 'renewals', 5, ['fence']],
  ] as const)('a stale write that passes the fence %s', (_what, why, from, found) => {
    const wrote = (history: Chronicle, t: number, call: string): Chronicle =>
      history
        .call(t - 1, call, { is: 'read', saw: '9.1#9' })
        .call(t, call, { is: 'write', fenced: true })
        .call(t + 1, call, { is: 'wrote' })
    const history = new Chronicle([{ kind: 'fenced', name: LOCK }])
      .take(10, '1.1#1', { owner: A, token: 7 })
      .world(200, { is: 'rolled-back', from, why })
      .call(240, '1.1#1', { is: 'lost', reason: 'expired' })
      .fault(190, 210)
      .take(300, '2.1#1', { owner: B, token: found.length === 0 ? 7 : 8 })
    wrote(wrote(history, 230, '1.1#1'), 310, '2.1#1').release(400, '2.1#1')
    expect(history.found.filter((check) => check !== 'update')).toEqual(found)
  })

  test('lets an owner whose release it lost stay until the TTL expires', () => {
    const released = (from: number): Chronicle =>
      chronicle()
        .grant(10, '1.1#1', A)
        .release(100, '1.1#1')
        .world(210, { is: 'rolled-back', from, why: 'alone' })
        .seen(300, A)
    expect(released(50).found).toEqual([])
    expect(released(190).found).toEqual([])
    expect(released(205).found).toEqual(['ghost'])
    expect(released(50).seen(6_000, A).found).toEqual(['ghost'])
  })
})

test('an unflushed PostgreSQL release excuses a leftover owner, but not a second holder', () => {
  const released = chronicle().grant(10, '1.1#1', A).release(100, '1.1#1')
  const forgotten = released.world(210, { is: 'rolled-back', from: 50, why: 'releases' })
  expect(forgotten.seen(300, A).found).toEqual([])
  expect(met(5, 200, 'releases').found).toContain('overlap')
})

describe('fair-lock queue entries that appear after a rollback', () => {
  const [C, D] = ['client-c:1', 'client-d:1']
  /** A is granted at 100, and appears in the queue again at 300. */
  const queue = (from: number): Chronicle =>
    new Chronicle([{ kind: 'fair', name: LOCK }])
      .take(100, '1.1#1', { owner: A })
      .release(110, '1.1#1')
      .take(150, '3.1#1', { owner: C })
      .release(160, '3.1#1')
      .take(170, '4.1#1', { owner: D })
      .release(180, '4.1#1')
      .fault(90, 250)
      .world(210, { is: 'rolled-back', from, why: 'alone' })
      .shows(300, [], [A])
      .shows(20_000, [], [A])

  test('are excused if the rollback lost their removal', () => {
    expect(queue(90).found).toEqual([])
    expect(queue(199).found).toEqual([])
    expect(queue(205).found).toEqual(['ghost'])
  })

  test('are judged by the grant that dequeued the owner, not by later local hand-overs', () => {
    const history = queue(90).take(215, '1.1#2', { owner: A, until: 1_088 }).release(220, '1.1#2')
    expect(history.found).toEqual([])
  })

  test('are reported if they were not in the first snapshot after the rollback', () => {
    const late = queue(90).shows(400, [], [A, D]).shows(20_100, [], [A, D])
    expect(late.found).toEqual(['ghost'])
  })

  test('excuse the idle time of the lock while they block the queue', () => {
    const [again] = regrants(queue(90).take(20_200, '2.1#1', { owner: B }).story)
    expect(again).toMatchObject({ at: 20_200 })
    expect(again?.unexplainedMs).toBeLessThan(300)
    expect(regrants(queue(90).take(40_200, '2.1#1', { owner: B }).story)[0]?.unexplainedMs).toBeGreaterThan(
      20_000,
    )
  })
})

describe('the check for expired watchdog leases', () => {
  const lost = (t = 5_000): Chronicle =>
    chronicle()
      .grant(t - 2_000, '1.1#1', A)
      .call(t, '1.1#1', { is: 'lost', reason: 'expired' })

  test('reports an expiry without a fault', () => {
    expect(lost().found).toEqual(['kept'])
  })

  test('excuses an expiry after a recent fault or stall of the holder', () => {
    expect(lost().fault(3_000, 3_100).found).toEqual([])
    expect(lost().fault(2_000, 2_100).found).toEqual(['kept'])
    expect(lost().fault(4_000, 4_100, '2.1').found).toEqual(['kept'])
    expect(lost().process(4_500, '1.1', { is: 'stall', from: 4_300 }).found).toEqual([])
  })

  test('ignores leases with a fixed lease time or an `extend` call', () => {
    const leased = chronicle()
      .take(3_000, '1.1#1', { owner: A, leased: true })
      .call(5_000, '1.1#1', { is: 'lost', reason: 'expired' })
    expect(leased.found).toEqual([])
    expect(lost().call(3_500, '1.1#1', { is: 'extend', ttlMs: TTL }).found).toEqual([])
  })
})

test('a release lost in a failover excuses its owner until the TTL ends, even if the next snapshot comes late', () => {
  const story = (lookedAt: number): string[] =>
    chronicle()
      .grant(10, '1.1#1', A)
      .release(20, '1.1#1')
      .fault(5, 30)
      .world(900, { is: 'rolled-back', from: 5, why: 'other' })
      .seen(3_500, A)
      .seen(lookedAt, A).found
  expect(story(4_500)).toEqual([])
  expect(story(6_500)).toContain('ghost')
})

test('`parseArguments` selects topologies, `acks` values and faults, and rejects unknown topologies and `acks` values', () => {
  expect(parseArguments([])).toMatchObject({ shapes: SHAPES, acks: ['all', 'any'] })
  const others = ['postgres', 'mariadb', 'mysql', 'postgres-standby', 'zookeeper']
  expect(SHAPES).toEqual(['single', 'replicas', 'sentinel', 'cluster', 'masters', ...others])
  expect(parseArguments(['--short'])).toMatchObject({ shapes: ['single', 'replicas'] })
  const chosen = ['--shape', 'cluster', '--shape', 'sentinel', '--acks', '2', '--fault', 'slot']
  expect(parseArguments(chosen)).toMatchObject({
    shapes: ['cluster', 'sentinel'],
    acks: [2],
    faults: ['slot'],
  })
  for (const wrong of [
    ['--shape', 'ring'],
    ['--acks', 'none'],
  ])
    expect(() => parseArguments(wrong)).toThrow(TypeError)
})

test('the report has a column for each topology, and lists each cause of overlaps with its remedy', () => {
  const story = met(5, 200, 'alone').fault(4, 250).release(400, '1.1#1', 'stolen').story
  const parts = { server: 'Redis 7', findings: [], story }
  const page = pageOf(
    [
      { shape: 'single', what: 'one server', ...parts },
      { shape: 'replicas', what: 'a primary and its replicas', ...parts },
    ],
    { command: 'npm run test:safety', date: '2026-01-31', mutants: [], shown: '' },
  )
  expect(page).toContain('| fault | single | replicas |')
  expect(page).toContain('(single: 1 overlap, 100 ms; replicas: 1 overlap, 100 ms)')
  expect(page).toContain('`min-replicas-to-write`')
  expect(page).toContain('two 100 (alone) |')
})
