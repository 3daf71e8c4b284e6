/** Tests which replies of a witness the run records as grounds to write off a replica. */
import { expect, test } from 'vitest'
import type { CoordinatorEvent } from '../../../safety/history/events.ts'
import { now } from '../../../safety/history/journal.ts'
import { ReplicationObserver } from '../../../safety/runner/replication-observer.ts'
import type { Value } from '../../support/resp.ts'

function recordedAfter(replies: Record<string, Value>): CoordinatorEvent[] {
  const events: CoordinatorEvent[] = []
  const observer = new ReplicationObserver({ seat: 1, way: 0 }, (event) => events.push(event), true)
  for (const [command, value] of Object.entries(replies)) {
    const argv = command.split(' ')
    const request = { connection: 1, name: argv[0] ?? '', argv, bytes: Buffer.of() }
    observer.observe({ connection: 1, request, value, bytes: Buffer.of() })
  }
  return events
}

const HEALTHY = {
  'master-port': '7000',
  'master-link-status': 'ok',
  'master-link-down-time': '0',
  'last-ok-ping-reply': '300',
}

test.each([
  ['is healthy', 0, 'master', {}],
  ['has been silent for 2 s', 0, 'master', { 'last-ok-ping-reply': '2000' }],
  ['has been silent for longer', 1, 'master', { 'last-ok-ping-reply': '2001' }],
  ['has just lost its link', 0, 'master', { 'master-link-status': 'err', 'master-link-down-time': '1000' }],
  ['lost its link long ago', 1, 'master', { 'master-link-status': 'err', 'master-link-down-time': '3000' }],
  ['was never linked', 1, 'master', { 'master-link-status': 'err', 'master-link-down-time': '-1000' }],
  ['follows another server', 1, 'master', { 'master-port': '7001' }],
  ['is silent while the primary seems down', 0, 's_down,master', { 'last-ok-ping-reply': '9000' }],
])('a Sentinel whose replica %s gives %i write-offs', (_state, count, flags, fields) => {
  const replicas = [HEALTHY, { ...HEALTHY, ...fields }].map((replica) => Object.entries(replica).flat())
  expect(
    recordedAfter({ 'SENTINEL MASTER m': ['flags', flags], 'SENTINEL REPLICAS m': replicas }),
  ).toHaveLength(count)
})

test("a cluster writes off only the replicas that stopped 2 s before another primary's last answer", () => {
  const before = now()
  const wallNow = Date.now()
  const nodes = [
    `a 127.0.0.1:7000@17000 myself,master - 0 ${wallNow} 1 connected 0-99 200 [5->-b]`,
    `b 127.0.0.1:7001@17001 master - 0 ${wallNow - 60_000} 2 connected 100-199`,
    `c 127.0.0.1:7002@17002 slave b 0 ${wallNow} 2 connected`,
  ]
  const events = recordedAfter({ 'CLUSTER NODES': `${nodes.join('\n')}\n` })
  const isInRange = (at: number): boolean => at > before - 62_002 && at < now() - 61_998
  const slots = [
    { from: 0, to: 99 },
    { from: 200, to: 200 },
  ]
  expect(events).toMatchObject([{ is: 'write-off', stoppedBy: expect.toSatisfy(isInRange) as number, slots }])
})
