import { describe, expect, it } from 'vitest'
import { readArguments, UsageError } from '../../../demo/arguments.ts'
import { runDemo } from './run-demo.ts'

describe("the demo's command line", () => {
  it('applies the defaults when no argument is given', () => {
    expect(readArguments([], {})).toEqual({
      command: 'demo',
      url: undefined,
      sqlite: false,
      workMs: 3_000,
      increments: 250,
    })
  })

  it('prefers --url, --sqlite and --memory to REDIS_URL, and ignores an empty REDIS_URL', () => {
    const env = { REDIS_URL: 'redis://one' }
    expect(readArguments([], env).url).toBe('redis://one')
    expect(readArguments(['--url', 'rediss://other'], env).url).toBe('rediss://other')
    expect(readArguments(['--memory'], env).url).toBe('memory:demo')
    expect(readArguments(['--sqlite'], env)).toMatchObject({ url: undefined, sqlite: true })
    expect(readArguments(['story'], { REDIS_URL: '' })).toMatchObject({ command: 'story', url: undefined })
  })

  it.each([
    [['--bogus'], "Unknown option '--bogus'"],
    [['tale'], "unknown argument 'tale'"],
    [['story', 'again'], "unknown argument 'again'"],
    [['story', '--url', 'mysql://there/test'], 'the story needs a redis:// or rediss:// server'],
    [['--memory', 'story'], 'the story needs a redis:// or rediss:// server'],
    [['--sqlite', 'story'], 'the story needs a redis:// or rediss:// server'],
    [['--sqlite', '--url', 'redis://there'], 'use either --sqlite or --url, not both'],
    [['--url'], "Option '--url <value>' argument missing"],
    [['--memory', '--url', 'redis://there'], 'use either --memory or --url, not both'],
    [['--increments', '1e3'], "--increments must be a whole number from 1 to 100000, but is '1e3'"],
  ])('rejects %j with a one-line message', (args, message) => {
    expect(() => readArguments(args, {})).toThrow(new UsageError(message))
  })

  it('rejects an address with an unknown scheme', () => {
    expect(() => readArguments(['--url', 'http://there'], {})).toThrow(UsageError)
  })

  it('exits with 64 for an invalid argument, and with 0 for --help', async () => {
    const invalid = await runDemo(['--bogus'])
    expect(invalid).toEqual({ code: 64, stdout: '', stderr: "demo: Unknown option '--bogus' (try --help)\n" })
    const help = await runDemo(['--help'])
    expect(help).toMatchObject({ code: 0, stderr: '' })
    expect(help.stdout).toMatch(/^usage: npm run demo/)
  })
})
