/** Tests which grants the checker treats as acknowledged, and which overlaps a failover explains. */
import { describe, expect, test } from 'vitest'
import { deploymentsOf, titleOf, type Acks } from '../../../safety/runner/deployments.ts'
import type { Reply } from '../../support/proxy.ts'
import type { CoordinatorEvent } from '../../../safety/history/events.ts'
import { ReplicationObserver } from '../../../safety/runner/replication-observer.ts'
import { rewritingTtl } from '../../../src/stores/redis/replication/always-writing.ts'
import { lockAcquire, lockRenew, mutexRenew } from '../../../src/stores/redis/scripts.ts'
import { A, B, Scenario } from './scenario.ts'

/** A history with two replicas, in which the first worker learns the replica count at the start. */
const replicated = (acks: Acks, inStep = 2): Scenario =>
  new Scenario(undefined, { acks, replicas: 2 }).replicaCount(1, inStep)

describe('the replica acknowledgement check', () => {
  test.each([
    ['default', [1, 1], []],
    ['default', [0, 1], ['confirmed']],
    ['default', [null, 1], ['confirmed']],
    ['all', [2, 2], []],
    ['all', [1, 2], ['confirmed']],
    ['all', [1, 1], ['confirmed']],
    [2, [2, 2], []],
    [2, [1, 1], ['confirmed']],
  ] as const)(
    'with `acks` %s and the replica counts %j (acknowledged, requested), reports %j',
    (acks, answer, found) => {
      const scenario = replicated(acks).waited(9, A, answer).grant(10, '1.1#1', A).release(20, '1.1#1')
      expect(scenario.failedChecks).toEqual(found)
    },
  )

  test('requires a WAIT command for each grant if a replica is in sync or `acks` is a number', () => {
    const alone = (acks: Acks, inStep: number): Scenario =>
      replicated(acks, inStep).grant(10, '1.1#1', A).release(20, '1.1#1')
    expect(alone('default', 0).failedChecks).toEqual([])
    expect(alone('default', 1).failedChecks).toEqual(['confirmed'])
    expect(alone('all', 0).failedChecks).toEqual([])
    expect(alone(2, 0).failedChecks).toEqual(['confirmed'])
  })

  test('accepts an unacknowledged grant if the worker has since learned that there are no replicas', () => {
    const again = (inStep: number): Scenario =>
      replicated('default')
        .replicaCount(5, inStep)
        .waited(9, A, [0, 1])
        .grant(10, '1.1#1', A)
        .release(20, '1.1#1')
    expect(again(0).failedChecks).toEqual([])
    expect(again(2).failedChecks).toEqual(['confirmed'])
  })

  test('accepts a grant with no recorded WAIT command when cluster redirects can bypass the recording proxy', () => {
    const config = { acks: 'default', replicas: 1, redirects: true } as const
    const scenario = new Scenario(undefined, config)
      .replicaCount(1, 1)
      .grant(10, '1.1#1', A)
      .release(20, '1.1#1')
    expect(scenario.failedChecks).toEqual([])
  })

  test('tolerates too few acknowledgements while the worker may have an outdated replica count', () => {
    const after = (first: number): Scenario =>
      replicated('all', 1)
        .replicaCount(first, 1)
        .replicaCount(18_500, 2)
        .waited(19_999, A, [1, 1])
        .grant(20_000, '1.1#1', A)
    expect(after(17_000).release(20_010, '1.1#1').failedChecks).toEqual([])
    expect(after(5_000).release(20_010, '1.1#1').failedChecks).toEqual(['confirmed'])
  })
})

describe('when a lock has two holders after a failover, the safety checker', () => {
  /** A is granted at 10, a replica that lacks this grant takes over at 200, and B is granted at 300. */
  const withFailover = (scenario: Scenario): Scenario =>
    scenario
      .grant(10, '1.1#1', A)
      .coordinator(200, { is: 'rolled-back', from: 5, why: 'other' })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1', 'stolen')
      .release(500, '1.2#1')

  test('tolerates them if only a replica that was not promoted had acknowledged the first grant', () => {
    const scenario = withFailover(replicated('default').waited(9, A, [1, 1]))
    expect(scenario.failedChecks).toEqual([])
    expect(scenario.overlaps).toEqual([{ from: 300, to: 400, why: 'other' }])
  })

  test('tolerates them if the primary had no replica at the time of the first grant', () => {
    expect(withFailover(replicated('default', 0)).failedChecks).toEqual([])
  })

  test('tolerates the overlap if the first holder skipped WAIT because its cached replica count was zero', () => {
    const scenario = replicated('default', 0)
      .grant(110, '1.1#1', A)
      .coordinator(200, { is: 'rolled-back', from: 200, why: 'renewals' })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1', 'stolen')
    expect(scenario.release(500, '1.2#1').failedChecks).toEqual([])
    expect(scenario.overlaps).toEqual([{ from: 300, to: 400, why: 'uncounted' }])
  })

  test('reports them if all replicas had acknowledged the first grant', () => {
    expect(withFailover(replicated('default').waited(9, A, [2, 1])).failedChecks).toEqual([
      'overlap',
      'theft',
    ])
  })

  test('reports them if the first holder got the lock although its WAIT command failed on a demoted primary', () => {
    const scenario = withFailover(replicated('default').waited(9, A, [null, 1]))
    expect(scenario.failedChecks).toEqual(['overlap', 'confirmed', 'theft'])
  })

  test('reports them if the first holder requested the lock after the old primary had failed', () => {
    const scenario = replicated('default')
      .coordinator(5, { is: 'rolled-back', from: 2, why: 'other' })
      .waited(9, A, [1, 1])
      .grantWith(10, '1.1#1', { owner: A, until: 1_012 })
      .waited(299, B, [1, 1])
      .grant(300, '1.2#1', B)
      .release(400, '1.1#1')
      .release(500, '1.2#1')
    expect(scenario.failedChecks).toEqual(['overlap'])
  })
})

test('`ReplicationObserver` records the granted owners, WAIT replies and replica counts of each connection', () => {
  const recorded: CoordinatorEvent[] = []
  const observer = new ReplicationObserver({ seat: 1, way: 0 }, (event) => recorded.push(event))
  const [first, second] = [1, 2].map((n) => `78b6ac03-0048-4fce-8428-bd40e0fef08f:${String(n)}`)
  const reply = (line: string, value: Reply['value'], connection = 1): void => {
    const words = line.split(' ')
    const request = { connection, name: words[0] ?? '', argv: words, bytes: Buffer.of() }
    observer.observe({ connection, request, value, bytes: Buffer.of() })
  }
  reply(`EVALSHA sha 1 lock ${String(first)} 1`, new Error('NOSCRIPT'))
  reply('WAIT 1 1000', 1)
  reply(`EVAL text 1 lock ${String(first)} 1`, [0, 300, 'holder'])
  reply('WAIT 1 1000', 0)
  reply(`EVAL text 1 lock ${String(first)} 1`, 1)
  reply(`EVAL text 1 lock ${String(second)} 1`, 1, 2)
  reply('WAIT 1 1000', new Error('UNBLOCKED'))
  reply('WAIT 2 1000', 2, 2)
  // A fenced lock's attempts that join the waitlist: a refusal with its rank, and a grant with its token.
  reply(`EVAL text 1 lock ${String(first)} 1`, [[0, 300, 'holder'], 1])
  reply(`EVAL text 1 lock ${String(second)} 1`, [[1, '7']])
  reply('WAIT 1 1000', 1)
  reply('INFO replication', 'role:slave\r\nconnected_slaves:0\r\n')
  reply(
    'INFO replication',
    'role:master\r\nslave0:ip=a,state=online,lag=0\r\nslave1:ip=b,state=send_bulk\r\n',
  )
  expect(recorded).toEqual([
    { is: 'waited', seat: 1, way: 0, owners: [first], asked: 1, acks: null },
    { is: 'waited', seat: 1, way: 0, owners: [second], asked: 2, acks: 2 },
    { is: 'waited', seat: 1, way: 0, owners: [second], asked: 1, acks: 1 },
    { is: 'replicas', seat: 1, way: 0, inStep: 1 },
  ])
})

test('deploymentsOf() returns one deployment per `acks` value for a topology with replicas, and a single deployment otherwise', () => {
  const titles = deploymentsOf(['single', 'replicas'], ['all', 'default']).map((deployment) =>
    titleOf(deployment),
  )
  expect(titles).toEqual(['single', "replicas, `acks: 'all'`", 'replicas, by default'])
})

test('`ReplicationObserver` credits a grant with a second WAIT on its connection, which covers all earlier writes', () => {
  const owner = '78b6ac03-0048-4fce-8428-bd40e0fef08f:1'
  /** Returns the counts that are recorded for a grant. Each WAIT is a connection and a reply. */
  const recordedAcks = (...waits: [number, Reply['value']][]) => {
    const acks: unknown[] = []
    const observer = new ReplicationObserver({ seat: 1, way: 0 }, (event) => {
      if (event.is === 'waited' && event.owners.includes(owner)) acks.push(event.acks)
    })
    const reply = (argv: string[], connection: number, value: Reply['value']): void => {
      const request = { connection, name: argv[0] ?? '', argv, bytes: Buffer.of() }
      observer.observe({ connection, request, value, bytes: Buffer.of() })
    }
    reply(['EVALSHA', 'sha', '1', 'lock', owner], 1, 1)
    for (const [connection, value] of waits) reply(['WAIT', '1', '250'], connection, value)
    return acks
  }
  expect(recordedAcks([1, 0], [1, 1])).toEqual([0, 1])
  expect(recordedAcks([1, 0], [2, 1])).toEqual([0])
  expect(recordedAcks([1, 0], [1, 0], [1, 1])).toEqual([0])
  expect(recordedAcks([1, new Error('UNBLOCKED')], [1, 1])).toEqual([null])
})

test('`ReplicationObserver` does not count the short WAIT of a renewal against the grant', () => {
  const owner = '78b6ac03-0048-4fce-8428-bd40e0fef08f:1'
  /** Returns the counts that are recorded for a script and the WAIT that follows it. */
  const recordedAcks = (command: string[], acks: number) => {
    const recorded: unknown[] = []
    const observer = new ReplicationObserver({ seat: 1, way: 0 }, (event) => {
      if (event.is === 'waited') recorded.push(event.acks)
    })
    const reply = (argv: string[], value: Reply['value']): void => {
      const request = { connection: 1, name: argv[0] ?? '', argv, bytes: Buffer.of() }
      observer.observe({ connection: 1, request, value, bytes: Buffer.of() })
    }
    reply([...command, '1', 'lock', '1200', owner], [1])
    reply(['WAIT', '1', '250'], acks)
    return recorded
  }
  for (const renewal of [lockRenew, mutexRenew]) {
    const { sha, source } = rewritingTtl({ script: renewal.script, keys: [], args: [] }).script
    expect(recordedAcks(['EVALSHA', sha], 0)).toEqual([])
    expect(recordedAcks(['EVAL', source], 0)).toEqual([])
    expect(recordedAcks(['EVALSHA', sha], 1)).toEqual([1])
  }
  expect(recordedAcks(['EVALSHA', lockAcquire.script.sha], 0)).toEqual([0])
})
