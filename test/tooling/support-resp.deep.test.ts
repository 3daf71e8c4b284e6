/** The RESP parser of the test support code. Fault injection between client and server depends on it. */
import { expect, test } from 'vitest'
import { Splitter, type Value } from '../support/resp.ts'

const STREAM = Buffer.from(
  '+OK\r\n*3\r\n$2\r\nü\r\n*1\r\n:1\r\n$-1\r\n%1\r\n+a\r\n#t\r\n|1\r\n+ttl\r\n:5\r\n$1\r\nb\r\n*-1\r\n*0\r\n-ERR no\r\nPING\r\n',
)
const VALUES: readonly Value[] = [
  ...['OK', ['ü', [1], null], ['a', true], 'b', null, []],
  ...[new Error('ERR no'), ['PING']],
]

test('Splitter returns complete RESP values regardless of chunk boundaries', () => {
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
