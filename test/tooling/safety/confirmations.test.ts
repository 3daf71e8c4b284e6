/** What the safety run takes for a confirmed grant, and which overlaps a change of the primary explains. */
import { describe, expect, test } from 'vitest'
import { settingsOf, titleOf, type Acks } from '../../../safety/acks.js'
import type { Reply } from '../../support/proxy.js'
import type { WorldEvent } from '../../../safety/history.js'
import { Witness } from '../../../safety/witness.js'
import { A, B, Chronicle } from './chronicle.js'

/** Two replicas, of which the first worker hears at the beginning. */
const replicated = (acks: Acks, inStep = 2): Chronicle =>
  new Chronicle(undefined, { acks, replicas: 2 }).counts(1, inStep)

describe('a grant', () => {
  test.each([
    ['any', [1, 1], []],
    ['any', [0, 1], ['confirmed']],
    ['any', [null, 1], ['confirmed']],
    ['all', [2, 2], []],
    ['all', [1, 2], ['confirmed']],
    ['all', [1, 1], ['confirmed']],
    [2, [2, 2], []],
    [2, [1, 1], ['confirmed']],
  ] as const)('that waits for %s replicas, with %j of those asked for', (acks, answer, found) => {
    const history = replicated(acks).waited(9, A, answer).grant(10, '1.1#1', A).release(20, '1.1#1')
    expect(history.found).toEqual(found)
  })

  test('waits for nobody only where the worker had heard that no replica is in step', () => {
    const alone = (acks: Acks, inStep: number): Chronicle =>
      replicated(acks, inStep).grant(10, '1.1#1', A).release(20, '1.1#1')
    expect(alone('any', 0).found).toEqual([])
    expect(alone('any', 1).found).toEqual(['confirmed'])
    expect(alone('all', 0).found).toEqual([])
    expect(alone(2, 0).found).toEqual(['confirmed'])
  })

  test('may be asked for again when it has turned out that there is nobody to wait for', () => {
    const again = (inStep: number): Chronicle =>
      replicated('any').counts(5, inStep).waited(9, A, [0, 1]).grant(10, '1.1#1', A).release(20, '1.1#1')
    expect(again(0).found).toEqual([])
    expect(again(2).found).toEqual(['confirmed'])
  })

  test('may have been confirmed unseen where servers redirect', () => {
    const terms = { acks: 'any', replicas: 1, redirects: true } as const
    const history = new Chronicle(undefined, terms).counts(1, 1).grant(10, '1.1#1', A).release(20, '1.1#1')
    expect(history.found).toEqual([])
  })

  test('goes by the last count, or by one of those that came meanwhile', () => {
    const after = (first: number): Chronicle =>
      replicated('all', 1)
        .counts(first, 1)
        .counts(18_500, 2)
        .waited(19_999, A, [1, 1])
        .grant(20_000, '1.1#1', A)
    expect(after(17_000).release(20_010, '1.1#1').found).toEqual([])
    expect(after(5_000).release(20_010, '1.1#1').found).toEqual(['confirmed'])
  })
})

describe('two holders after a change of the primary', () => {
  /** A is granted at 10, which is lost for this reason, and B at 300. */
  const met = (history: Chronicle): Chronicle =>
    history
      .grant(10, '1.1#1', A)
      .world(200, { is: 'rolled-back', from: 5, why: 'other' })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1', 'stolen')
      .release(500, '1.2#1')

  test('are explained if another replica had confirmed the first grant', () => {
    const history = met(replicated('any').waited(9, A, [1, 1]))
    expect(history.found).toEqual([])
    expect(history.overlaps).toEqual([{ from: 300, to: 400, why: 'other' }])
  })

  test('are explained if there was no replica', () => {
    expect(met(replicated('any', 0)).found).toEqual([])
  })

  test('are explained if the worker still went by a count of none, as a renewal would be', () => {
    const history = replicated('any', 0)
      .grant(110, '1.1#1', A)
      .world(200, { is: 'rolled-back', from: 200, why: 'renewals' })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1', 'stolen')
    expect(history.release(500, '1.2#1').found).toEqual([])
    expect(history.overlaps).toEqual([{ from: 300, to: 400, why: 'uncounted' }])
  })

  test('are not if all replicas had confirmed it: then so had the one that took over', () => {
    expect(met(replicated('any').waited(9, A, [2, 1])).found).toEqual(['overlap', 'theft'])
  })

  test('are not if the demotion broke off what the first grant waited for', () => {
    const history = met(replicated('any').waited(9, A, [null, 1]))
    expect(history.found).toEqual(['overlap', 'confirmed', 'theft'])
  })

  test('are not if the first grant was sent when the old primary had gone', () => {
    const history = replicated('any')
      .world(5, { is: 'rolled-back', from: 2, why: 'other' })
      .waited(9, A, [1, 1])
      .take(10, '1.1#1', { owner: A, until: 1_012 })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1')
      .release(500, '1.2#1')
    expect(history.found).toEqual(['overlap'])
  })
})

test('what stands on a link is told: owners of scripts that were executed, the answer to WAIT, replicas in step', () => {
  const told: WorldEvent[] = []
  const witness = new Witness({ seat: 1, way: 0 }, (event) => told.push(event))
  const [first, second] = [1, 2].map((n) => `78b6ac03-0048-4fce-8428-bd40e0fef08f:${String(n)}`)
  const hear = (line: string, value: Reply['value'], connection = 1): void => {
    const words = line.split(' ')
    const request = { connection, name: words[0] ?? '', words, bytes: Buffer.of() }
    witness.hear({ connection, request, value, bytes: Buffer.of() })
  }
  hear(`EVALSHA sha 1 lock ${String(first)} 1`, new Error('NOSCRIPT'))
  hear('WAIT 1 1000', 1)
  hear(`EVAL text 1 lock ${String(first)} 1`, [0, 300, 'holder'])
  hear('WAIT 1 1000', 0)
  hear(`EVAL text 1 lock ${String(first)} 1`, 1)
  hear(`EVAL text 1 lock ${String(second)} 1`, 1, 2)
  hear('WAIT 1 1000', new Error('UNBLOCKED'))
  hear('WAIT 2 1000', 2, 2)
  hear('INFO replication', 'role:slave\r\nconnected_slaves:0\r\n')
  hear('INFO replication', 'role:master\r\nslave0:ip=a,state=online,lag=0\r\nslave1:ip=b,state=send_bulk\r\n')
  expect(told).toEqual([
    { is: 'waited', seat: 1, way: 0, owners: [first], asked: 1, acks: null },
    { is: 'waited', seat: 1, way: 0, owners: [second], asked: 2, acks: 2 },
    { is: 'replicas', seat: 1, way: 0, inStep: 1 },
  ])
})

test('each shape that has replicas runs with every setting, and is named after it', () => {
  const titles = settingsOf(['single', 'replicas'], ['all', 'any']).map((setting) => titleOf(setting))
  expect(titles).toEqual(['single', "replicas, `acks: 'all'`", 'replicas, by default'])
})
