/** Since when something may be missing at a server that took over, by what the servers said of their streams. */
import { expect, test } from 'vitest'
import { placeIn, Streams, type Place } from '../../../safety/streams.js'

const writes = (stream: string, offset: number): Place => ({ stream, offset, before: '000', until: -1 })

test('who takes over lacks what was written after the last answer that it had reached', () => {
  const streams = new Streams()
  const heard = [10, 20, 30].map((at) => streams.hear(writes('old', at * 10), at))
  expect(heard).toEqual([undefined, undefined, undefined])
  expect(streams.hear({ stream: 'new', offset: 205, before: 'old', until: 201 }, 40)).toBe(20)
  expect(streams.hear({ stream: 'new', offset: 300, before: 'old', until: 201 }, 50)).toBeUndefined()
})

test('of one that followed nobody whom we know there is nothing to say', () => {
  expect(new Streams().hear({ stream: 'new', offset: 5, before: 'unknown', until: 3 }, 10)).toBeUndefined()
})

test('the places are read in INFO', () => {
  const info =
    'role:master\r\nmaster_replid:a1\r\nmaster_replid2:b2\r\nmaster_repl_offset:70\r\nsecond_repl_offset:61\r\n'
  expect(placeIn(info)).toEqual({ stream: 'a1', offset: 70, before: 'b2', until: 61 })
})
