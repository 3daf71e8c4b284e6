/** The tests' own reader of the protocol: what faults are made between client and server rests on it. */
import { expect, test } from 'vitest'
import { Splitter, type Value } from '../support/resp.js'

const STREAM = Buffer.from(
  '+OK\r\n*3\r\n$2\r\nü\r\n*1\r\n:1\r\n$-1\r\n%1\r\n+a\r\n#t\r\n|1\r\n+ttl\r\n:5\r\n$1\r\nb\r\n*-1\r\n*0\r\n-ERR no\r\nPING\r\n',
)
const VALUES: readonly Value[] = [
  ...['OK', ['ü', [1], null], ['a', true], 'b', null, []],
  ...[new Error('ERR no'), ['PING']],
]

test('whole values come out, however the stream is cut', () => {
  for (let size = 1; size <= STREAM.length; size += 1) {
    const splitter = new Splitter()
    const frames = []
    for (let at = 0; at < STREAM.length; at += size)
      frames.push(...splitter.push(STREAM.subarray(at, at + size)))
    expect(
      frames.map(({ value }) => value),
      `in pieces of ${String(size)}`,
    ).toEqual(VALUES)
    expect(Buffer.concat(frames.map(({ bytes }) => bytes))).toEqual(STREAM)
  }
})
