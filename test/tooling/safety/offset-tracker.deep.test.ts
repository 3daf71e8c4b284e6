/** Tests how `OffsetTracker` derives the time from which a new primary may lack writes. */
import { expect, test } from 'vitest'
import {
  parsePosition,
  OffsetTracker,
  type ReplicationPosition,
} from '../../../safety/topologies/offset-tracker.ts'

const writes = (stream: string, offset: number): ReplicationPosition => ({
  stream,
  offset,
  before: '000',
  until: -1,
})

test('after a failover, `OffsetTracker` returns the time of the last write that is known to have survived', () => {
  const offsets = new OffsetTracker()
  const observed = [10, 20, 30].map((at) => offsets.observe(writes('old', at * 10), at))
  expect(observed).toEqual([undefined, undefined, undefined])
  expect(offsets.observe({ stream: 'new', offset: 205, before: 'old', until: 201 }, 40)).toBe(20)
  expect(offsets.observe({ stream: 'new', offset: 300, before: 'old', until: 201 }, 50)).toBeUndefined()
})

test('`OffsetTracker` returns undefined if the new primary followed an unknown replication ID', () => {
  expect(
    new OffsetTracker().observe({ stream: 'new', offset: 5, before: 'unknown', until: 3 }, 10),
  ).toBeUndefined()
})

test('parsePosition() reads the replication IDs and offsets from INFO', () => {
  const info =
    'role:master\r\nmaster_replid:a1\r\nmaster_replid2:b2\r\nmaster_repl_offset:70\r\nsecond_repl_offset:61\r\n'
  expect(parsePosition(info)).toEqual({ stream: 'a1', offset: 70, before: 'b2', until: 61 })
})
