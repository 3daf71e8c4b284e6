/** Tests the options of `holdfast run`, its errors, and the environment that it gives the command. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { startRedis, type RedisServer } from '../../support/server.ts'
import { startHoldfast, startInNewSession, holdfast, PROGRAM } from './shell.ts'

let server: RedisServer
let url: string
beforeAll(async () => {
  server = await startRedis()
  url = server.url
})
afterAll(() => server.stop())

const run = (...argv: readonly string[]) => holdfast(url, 'run', ...argv)

describe('holdfast run', () => {
  test('passes the lock name, lease deadline and fencing token in environment variables', async () => {
    const before = Math.floor(Date.now() / 1_000)
    const argv = '"$HOLDFAST_LOCK_NAME" "$HOLDFAST_VALID_UNTIL" "${HOLDFAST_TOKEN-none}"'
    const { out } = await run('told', '--', 'sh', '-c', `printf "%s|" ${argv}`)
    const [name, until, token] = out.split('|')
    expect([name, token]).toEqual(['told', 'none'])
    expect(Number(until) - before).toBeGreaterThan(20)
    const tokens = [
      await run('told', '--fenced', '-c', 'echo $HOLDFAST_TOKEN'),
      await run('told', '--fenced', '-c', 'echo $HOLDFAST_TOKEN'),
    ]
    expect(tokens[0]?.out).toMatch(/^\d{16}\n$/)
    expect(Number(tokens[1]?.out)).toBeGreaterThan(Number(tokens[0]?.out))
    const inner = `"${process.execPath}" "${PROGRAM}" run inner -c 'echo "\${HOLDFAST_TOKEN-none}"'`
    expect(await run('outer', '--fenced', '-c', inner)).toMatchObject({ out: 'none\n' })
  })

  test('accepts a lease longer than the maximum timer delay', async () => {
    expect(await run('month', '--lease', '2592000', '--', 'echo', 'done')).toMatchObject({
      code: 0,
      out: 'done\n',
      err: '',
    })
  })

  test('supports --read, --write, --permits and --fair', async () => {
    const reading = startHoldfast(url, 'run', 'books', '--read', '--', 'sh', '-c', 'echo in; read -r line')
    await reading.waitForOutput('in')
    expect(await run('books', '--read', '-n', '--', 'true')).toMatchObject({ code: 0 })
    expect(await run('books', '--write', '-n', '--', 'true')).toMatchObject({ code: 1 })
    const two = [1, 2].map(() =>
      startHoldfast(url, 'run', 'seats', '--permits', '2', '--', 'sh', '-c', 'echo in; read -r line'),
    )
    for (const one of two) await one.waitForOutput('in')
    expect(await run('seats', '--permits', '2', '-n', '--', 'true')).toMatchObject({ code: 1 })
    for (const one of [reading, ...two]) one.type('\n')
    for (const one of [reading, ...two]) expect(await one.ended).toMatchObject({ code: 0 })
    expect(await run('books', '--fair', '--', 'true')).toMatchObject({ code: 0 })
  })

  test('keeps the lock for --min-hold after a short command has exited', async () => {
    expect(await run('cron', '--min-hold', '60', '--', 'true')).toMatchObject({ code: 0 })
    expect(await run('cron', '-n', '--', 'true')).toMatchObject({ code: 1 })
  })

  test.each([
    [127, ['--', 'no-such-program']],
    [127, ['-c', 'no-such-program --flag']],
    [127, ['-c', 'DEBUG=1 exec no-such-program']],
    [126, ['--', '/dev/null']],
  ])('does not keep the lock for --min-hold if the command never starts: %i, %j', async (code, argv) => {
    const name = `unstarted:${argv.join('')}`
    expect(await run(name, '--min-hold', '60', ...argv)).toMatchObject({ code })
    expect(await run(name, '-n', '--', 'true')).toMatchObject({ code: 0 })
  })

  const MISSING = '#!/usr/bin/env not-installed\n'
  test.each([
    { scripts: [MISSING], argv: ['--', 'tool'], starts: false },
    { scripts: [MISSING], argv: ['-c', 'tool --flag'], starts: false },
    { scripts: ['#!/usr/bin/env -S not-installed -u\n'], argv: ['--', 'tool'], starts: false },
    { scripts: ['#!/bin/sh\r\n'], argv: ['--', 'tool'], starts: false },
    { scripts: ['#!/usr/bin/env sh\r\n'], argv: ['--', 'tool'], starts: false },
    { scripts: ['#!/not-installed\n', '#!/bin/sh\n'], argv: ['--', 'tool'], starts: true },
  ])(
    'with --min-hold, checks the interpreter of a script in the PATH: %j',
    async ({ scripts, argv, starts }) => {
      const folders = scripts.map((script) => {
        const folder = mkdtempSync(join(tmpdir(), 'holdfast-path-'))
        onTestFinished(() => rmSync(folder, { recursive: true }))
        writeFileSync(join(folder, 'tool'), script, { mode: 0o755 })
        return folder
      })
      const path = [...folders, process.env['PATH']].join(':')
      const name = folders.join()
      const command = [`PATH=${path}`, process.execPath, PROGRAM, 'run', name, '--min-hold', '60', ...argv]
      expect(await startInNewSession('env', command, url).ended).toMatchObject({ code: starts ? 0 : 127 })
      expect(await run(name, '-n', '--', 'true')).toMatchObject({ code: starts ? 1 : 0 })
    },
  )

  test('keeps the lock for --min-hold if the command has started and failed', async () => {
    expect(await run('failed', '--min-hold', '60', '-c', 'exit 127')).toMatchObject({ code: 127 })
    expect(await run('failed', '-n', '--', 'true')).toMatchObject({ code: 1 })
  })

  test('with --every, runs once in a window, and reports only a run that is skipped for overlap', async () => {
    // With windows of 100 years the tick is the epoch, so any tick of a shorter window is later.
    const first = startHoldfast(
      url,
      'run',
      'tick',
      '--every',
      '36500d',
      '-c',
      'echo ready; read line; exit 7',
    )
    await first.waitForOutput('ready')
    const [same, later] = await Promise.all([
      run('tick', '--every', '36500d', '-c', 'echo ran'),
      run('tick', '--every', '1s', '-E', '9', '-c', 'echo ran'),
    ])
    expect(same).toMatchObject({ code: 1, out: '', err: '' })
    expect(later).toMatchObject({ code: 9, out: '' })
    expect(later.err).toContain('the previous run has not ended')
    first.type('\n')
    expect(await first.ended).toMatchObject({ code: 7 })
    expect(await run('tick', '--every', '1s', '-c', 'echo ran')).toMatchObject({ code: 0, out: 'ran\n' })
  })

  test.for([
    ['--every with --wait', ['x', '--every', '1h', '-w', '5', '--', 'true'], /cannot be used with/],
    ['a missing command', ['x'], /Put the command after --/],
    ['a missing lock name', ['--', 'ls', '-l'], /Put the name of the lock before --/],
    ['a command without --', ['x', 'ls'], /Put the command after --/],
    ['both -c and a command', ['x', '-c', 'ls', '--', 'ls'], /Use either -c LINE or a command/],
    ['an unknown option', ['x', '--bogus', '--', 'ls'], /unknown option '--bogus'/],
    [
      'an invalid duration',
      ['x', '-w', 'soon', '--', 'ls'],
      /'soon' is invalid. It must be a number of seconds/,
    ],
    [
      'an exit code above 255',
      ['x', '-E', '256', '--', 'ls'],
      /'256' is invalid. It must be a whole number from 0 to 255/,
    ],
    [
      'conflicting lock types',
      ['x', '--fair', '--read', '--', 'ls'],
      /'--fair' cannot be used with option '-s, --read'/,
    ],
    [
      '--min-hold with --permits',
      ['x', '--permits', '2', '--min-hold', '1', '--', 'ls'],
      /'--permits <n>' cannot be used with option '--min-hold/,
    ],
    [
      'a lease that is too short',
      ['x', '--lease', '1', '--', 'ls'],
      /--lease must be at least 2 seconds, but is 1/,
    ],
    [
      'a grace period that is too long',
      ['x', '--grace', '15', '--', 'ls'],
      /--grace must be shorter than half of --lease \(30\), but is 15/,
    ],
    ['a command with -h and no --', ['x', 'pg_dump', '-h', 'db'], /Unexpected argument 'pg_dump'/],
    ['a command with -V and no --', ['-nw', '5', 'x', 'psql', '-V'], /Unexpected argument 'psql'/],
    ['a --max-hold of zero', ['x', '--max-hold', '0s', '--', 'ls'], /more than 0 and at most 24 days/],
    ['an empty holder name', ['x', '--holder', '', '--', 'ls'], /1 to 64 printable characters/],
    ['--stay without --min-hold', ['x', '--stay', '--', 'ls'], /--stay needs --min-hold/],
    ['an empty lock name', ['', '--', 'ls'], /name must not be empty/],
  ] as const)('exits with 64 for %s', async ([, argv, message]) => {
    const { code, out, err } = await run(...argv)
    expect({ code, out }).toEqual({ code: 64, out: '' })
    expect(err).toMatch(message)
  })

  test('exits with 69 for an unreachable server and 64 for an invalid address', async () => {
    expect(await holdfast('redis://127.0.0.1:1', 'run', 'x', '--', 'echo', 'no')).toMatchObject({
      code: 69,
      out: '',
    })
    const wrong = await holdfast('http://127.0.0.1:1', 'run', 'x', '--', 'echo', 'no')
    expect(wrong).toMatchObject({ code: 64, out: '' })
    expect(wrong.err).toMatch(/redis:\/\//)
  })

  test('exits with 69 if the key holds unrelated data', async () => {
    await server.send('SET', 'text', 'theirs')
    const { code, out, err } = await run('text', '--', 'echo', 'no')
    expect({ code, out }).toEqual({ code: 69, out: '' })
    expect(err).toMatch(/^holdfast: Key 'text' does not hold a lock .*\n$/)
  })

  test.for([
    ['-s', '-n', 'Use -x'],
    ['-x', '--every=1h', 'Use -x'],
    ['-n', '-x', 'Leave out -s and -x'],
  ] as const)(
    'if a name is held with %s, a run with %s says which flags share it',
    async ([held, flag, advice]) => {
      const name = `kind${held}`
      const holder = startHoldfast(url, 'run', name, held, '--', 'sh', '-c', 'echo in; read -r line')
      await holder.waitForOutput('in')
      const { code, err } = await run(name, flag, '--', 'true')
      holder.type('\n')
      await holder.ended
      expect(code).toBe(69)
      expect(err).toContain(advice)
    },
  )

  test('stops waiting on SIGTERM and leaves the lock available to others', async () => {
    const holder = startHoldfast(url, 'run', 'wait', '--fair', '--', 'sh', '-c', 'echo in; read -r line')
    await holder.waitForOutput('in')
    const waiter = startHoldfast(url, 'run', '-v', 'wait', '--fair', '--', 'echo', 'no')
    await waiter.waitForOutput("Waiting for 'wait'")
    waiter.kill('SIGTERM')
    expect(await waiter.ended).toMatchObject({ code: 143, out: '' })
    holder.type('\n')
    await holder.ended
    expect(await server.send('DBSIZE')).toBeLessThan(20)
    expect(await run('wait', '-n', '--', 'true')).toMatchObject({ code: 0 })
  })
})
