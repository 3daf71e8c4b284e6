/** Tests the basics of `holdfast run`: the command's input, output and exit code, and a busy lock. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { startHoldfast, holdfast } from './shell.ts'

let server: RedisServer
let url: string
beforeAll(async () => {
  server = await startRedis()
  url = server.url
})
afterAll(() => server.stop())

const run = (...argv: readonly string[]) => holdfast(url, 'run', ...argv)

describe('holdfast run', () => {
  test("returns the command's exit code and output, and releases the lock", async () => {
    expect(await run('code', '--', 'sh', '-c', 'exit 7')).toMatchObject({ code: 7, out: '', err: '' })
    expect(await run('code', '--', 'sh', '-c', 'kill -TERM $$')).toMatchObject({ code: 143 })
    expect(await run('code', '-c', 'echo "$0 $((1 + 1))"')).toMatchObject({ code: 0, out: '/bin/sh 2\n' })
    expect(await server.send('EXISTS', 'code')).toBe(0)
  })

  test('passes stdin and the arguments to the command unchanged', async () => {
    const copying = startHoldfast(url, 'run', 'copy', '--', 'cat', '-')
    copying.type('line\n')
    copying.child.stdin?.end()
    expect(await copying.ended).toMatchObject({ code: 0, out: 'line\n' })
    expect(await run('copy', '--', 'printf', '%s|', '-n', '--wait', 'a b', '$HOME')).toMatchObject({
      out: '-n|--wait|a b|$HOME|',
    })
  })

  test('reports a busy lock by exit code, and names the holder only with -v', async () => {
    const holder = startHoldfast(url, 'run', 'busy', '--', 'sh', '-c', 'echo in; read -r line')
    await holder.waitForOutput('in')
    expect(await run('-n', 'busy', '--', 'echo', 'no')).toMatchObject({ code: 1, out: '', err: '' })
    const timedOut = await run('busy', '-w', '0.2', '-E', '75', '-v', '--', 'echo', 'no')
    expect(timedOut).toMatchObject({ code: 75, out: '' })
    expect(timedOut.err).toMatch(/'busy' is still held by sh@\S+, pid \d+/)
    const next = startHoldfast(url, 'run', 'busy', '--', 'echo', 'next')
    holder.type('\n')
    expect(await next.ended).toMatchObject({ code: 0, out: 'next\n' })
  })

  test('exits with 127 for a missing command and 126 for a non-executable one', async () => {
    expect(await run('x', '--', 'no-such-command')).toMatchObject({ code: 127 })
    expect(await run('x', '--', '/etc/passwd')).toMatchObject({ code: 126 })
    expect(await server.send('EXISTS', 'x')).toBe(0)
  })
})
