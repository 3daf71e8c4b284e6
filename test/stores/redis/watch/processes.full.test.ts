/** Watches that run in child processes. */
import { execFile } from 'node:child_process'
import { expect, test } from 'vitest'
import { Child } from '../../../faults/child.js'
import type { RedisFixture } from '../../../faults/support/fixture.js'
import { eventually } from '../../../support/eventually.js'
import { openWatchServer } from './fixture.js'
import { TS_LOADER } from '../../../support/ts-loader.js'

const member = (fixture: RedisFixture, name: string, pace: 'slow' | 'quick'): Child =>
  new Child('../../stores/redis/watch/member.program', [String(fixture.port), name, pace])

test.each(['', 'KEA'] as const)(
  'when two processes watch the same keys, only the process that holds the lock handles each change (keyspace events %j)',
  async (flags) => {
    await using fixture = await openWatchServer(flags)
    await fixture.command('SET', 'config', '0')
    await using first = member(fixture, 'first', 'quick')
    await eventually(() => first.lines.length > 0, 'the first process holds the lock')
    await using second = member(fixture, 'second', 'quick')
    await second.printed('second: waiting')
    for (let i = 1; i <= 5; i++) {
      await fixture.command('SET', 'config', i)
      await eventually(() => first.lines.length === 1 + 2 * i, `change ${i} is handled`)
    }
    expect(second.lines).toEqual(['second: waiting'])
  },
)

test('a second watching process handles a change again if the process that holds the lock dies while handling that change', async () => {
  await using fixture = await openWatchServer('KEA')
  await fixture.command('SET', 'config', '0')
  await using first = member(fixture, 'first', 'slow')
  await first.printed('first: notifications')
  await using second = member(fixture, 'second', 'quick')
  await using third = member(fixture, 'third', 'quick')
  await Promise.all([second.printed('second: waiting'), third.printed('third: waiting')])
  await fixture.command('SET', 'config', '1')
  await first.printed('first begins')
  first.kill('SIGKILL')
  await eventually(
    () => [...second.lines, ...third.lines].some((line) => line.endsWith('ends')),
    'another process has handled the change',
  )
  await fixture.command('SET', 'config', '2')
  await eventually(
    () => [...second.lines, ...third.lines].filter((line) => line.endsWith('ends')).length === 2,
    'the next change is handled, too',
  )
  // One of the two processes handled both changes.
  expect([second.lines.length, third.lines.length].sort()).toEqual([1, 5])
  expect(first.lines).toEqual(['first: notifications', 'first begins'])
})

/** Runs a program and returns its output, which is `alive` if the event loop is still running after one second. */
function run(body: string): Promise<string> {
  const library = JSON.stringify(new URL('../../../../src/index.ts', import.meta.url).href)
  const program = `
    import { Holdfast } from ${library}
    setTimeout(() => { console.log('alive'); process.exit(0) }, 1_000).unref()
    const holdfast = await Holdfast.connect('memory:')
    ${body}
  `
  const args = [
    '--unhandled-rejections=strict',
    '--import',
    TS_LOADER,
    '--input-type=module',
    '--eval',
    program,
  ]
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { timeout: 20_000 }, (error, stdout, stderr) => {
      if (error === null || error.code === 13) resolve(stdout.trim())
      else reject(new Error(`${error.message}\n${stderr}`))
    })
  })
}

test.each([
  ['a watch with callbacks keeps the process alive', `holdfast.watch('a', { onChange() {} })`, 'alive'],
  [
    'a watch with a listener added later keeps the process alive',
    `holdfast.watch('a', { interval: 100_000 }).on('change', () => {})`,
    'alive',
  ],
  [
    'a watch with `keepAlive: false` lets the process exit',
    `holdfast.watch('a', { onChange() {}, keepAlive: false })`,
    '',
  ],
  [
    'a watch without callbacks lets the process exit',
    `const watch = holdfast.watch('a'); await watch.ready`,
    '',
  ],
  [
    'a closed watch lets the process exit',
    `const watch = holdfast.watch('a', { onChange() {} }); await watch.ready; await watch.close()`,
    '',
  ],
  [
    'a watch whose callbacks were removed lets the process exit',
    `const f = () => {}; const watch = holdfast.watch('a', { onChange: f }); await watch.ready; watch.off('change', f)`,
    '',
  ],
  [
    'a pending iteration over a watch keeps the process alive',
    `for await (const change of holdfast.watch('a', { keepAlive: false }));`,
    'alive',
  ],
  [
    'a watch on a closed Holdfast lets the process exit',
    `holdfast.watch('a', { onChange() {} }); await holdfast.close()`,
    '',
  ],
])('%s', async (_what, body, printed) => {
  expect(await run(body)).toBe(printed)
})
