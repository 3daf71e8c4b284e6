/** Tests how `OffsetTracker` derives the time from which a new primary may lack writes. */
import { expect, test } from 'vitest'
import { placeIn, Streams, type Place } from '../../../safety/streams.js'

const writes = (stream: string, offset: number): Place => ({ stream, offset, before: '000', until: -1 })

test('`OffsetTracker` returns, once, the time of the last poll whose writes reached the new primary', () => {
  const streams = new Streams()
  const heard = [10, 20, 30].map((at) => streams.hear(writes('old', at * 10), at))
  expect(heard).toEqual([undefined, undefined, undefined])
  expect(streams.hear({ stream: 'new', offset: 205, before: 'old', until: 201 }, 40)).toBe(20)
  expect(streams.hear({ stream: 'new', offset: 300, before: 'old', until: 201 }, 50)).toBeUndefined()
})

test('`OffsetTracker` returns undefined if the new primary followed an unknown replication ID', () => {
  expect(new Streams().hear({ stream: 'new', offset: 5, before: 'unknown', until: 3 }, 10)).toBeUndefined()
})

test('`parsePosition` reads the replication IDs and offsets from INFO', () => {
  const info =
    'role:master\r\nmaster_replid:a1\r\nmaster_replid2:b2\r\nmaster_repl_offset:70\r\nsecond_repl_offset:61\r\n'
  expect(placeIn(info)).toEqual({ stream: 'a1', offset: 70, before: 'b2', until: 61 })
})
