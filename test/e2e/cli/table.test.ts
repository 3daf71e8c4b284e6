import { execFileSync } from 'node:child_process'
import { stripVTControlCharacters } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { formatTable } from '../../../cli/src/output/table.ts'
import { quoted } from '../../../cli/src/output/text.ts'
import { requireLinux } from '../../support/requirements.ts'
import { TS_LOADER } from '../../support/ts-loader.ts'
import { lockFileForTest } from '../../stores/sql/sqlite/lock-file.ts'
import { onTerminal } from './shell.ts'

test('a table lines up wide characters, combining marks and escaped ones', () => {
  const rows = ['注文:1', 'e\u0301', '🔒', 'a\n'].map((name) => [name, 'lock'])
  expect(stripVTControlCharacters(formatTable(['NAME', 'TYPE'], rows)).split('\n')).toEqual([
    'NAME    TYPE',
    '注文:1  lock',
    'e\u0301       lock',
    '🔒      lock',
    'a\\u{a}  lock',
  ])
})

test('the built CLI prints a table on a terminal', async () => {
  requireLinux()
  const script = 'holdfast run 注文 --every 1h -- true && holdfast jobs'
  const { code, out } = await onTerminal(lockFileForTest().url, script).ended
  expect({ code, out }).toEqual({ code: 0, out: expect.stringMatching(/^注文 .* succeeded/m) as unknown })
})

test('the work of laying out a table grows linearly with its rows', () => {
  // V8 counts every call of a function, in libraries too. A child process keeps that apart from the test's own coverage.
  const program = `
    import { Session } from 'node:inspector/promises'
    const session = new Session()
    session.connect()
    await session.post('Profiler.enable')
    await session.post('Profiler.startPreciseCoverage', { callCount: true })
    const { formatTable } = await import('${new URL('../../../cli/src/output/table.ts', import.meta.url).href}')
    for (const length of [0, 40, 400]) {
      formatTable(['NAME', 'TYPE'], Array.from({ length }, (_, i) => [String(i), 'lock']))
      const { result } = await session.post('Profiler.takePreciseCoverage')
      const functions = result.filter(({ url }) => url.startsWith('file:')).flatMap((script) => script.functions)
      console.log(String(functions.reduce((sum, { ranges }) => sum + ranges[0].count, 0)))
    }`
  const args = ['--import', TS_LOADER, '--input-type=module', '--eval', program]
  const [, few, many] = execFileSync(process.execPath, args, { encoding: 'utf8' }).split('\n')
  expect(Number(many) / Number(few)).toBeLessThan(11)
})

test('a message quotes only the beginning of a very long argument', () => {
  expect(quoted('x'.repeat(100_000))).toBe(`'${'x'.repeat(200)}… (100000 characters)'`)
})

test('a table has no escape codes if NO_COLOR is set', () => {
  vi.stubEnv('FORCE_COLOR', undefined)
  vi.stubEnv('NO_COLOR', '1')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(formatTable(['NAME', 'TYPE'], [['a', 'lock']])).toBe('NAME  TYPE\na     lock')
})
