/**
 * Replacements in the text of released tests, by commit and file, for changes that are no break: a reworded message,
 * an added field, the way in which a test finds a process or the package, or its setup. The rest of each test still
 * counts. Other changes belong in exceptions.ts.
 */
export const EDITS: Readonly<Record<string, readonly (readonly [from: string, to: string])[]>> = {
  // A simulated connection ends with its test.
  'c336cac golden/stage.ts': [
    ['{ afterAll, beforeAll,', '{ afterEach as afterAll, beforeEach as beforeAll,'],
  ],
  // In that release too, a call that gives up leaves the queue in the background.
  'c336cac golden/fair-lock.test.ts': [
    [
      '.toBeLessThan(60)',
      ".toBeLessThan(60); await eventually(async () => (await peer(A).queue()).length < 2, 'it has left')",
    ],
  ],
  'c80bc81 contract/names.suite.ts': [['what nameMapper returns for', '.returned by nameMapper for']],
  'c80bc81 contract/permits.suite.ts': [
    [
      'the option permits (16) does not change that, but set() does',
      'the permits option (16) does not change an existing total: call set()',
    ],
  ],
  // A shell stands between the guardian and the command, to report real-time signals.
  'c80bc81 cli/guardian.test.ts': [
    [
      'guardian = Number(await parentOf(pid))',
      'guardian = Number(await parentOf(Number(await parentOf(pid))))',
    ],
  ],
  'c80bc81 cli/look.full.test.ts': [
    ['does not hold a lock', 'does not hold a Holdfast lock'],
    ['permits can be had', 'permits available'],
    ["'Do: '", "'Fix: '"],
    ['must hold some of .* but holds', 'must contain one or more of .* but contains'],
    // `--url-file` was added.
    ["'--u')).toBe('--url')", "'--u').split(' ')).toContain('--url')"],
  ],
  'c80bc81 cli/terminal.test.ts': [['left others running', 'left background processes running']],
  'c80bc81 cli/run.test.ts': [
    ['The command stands behind --', 'Put the command after --'],
    ['The name of the lock stands before --', 'Put the name of the lock before --'],
    ['Either -c LINE', 'Use either -c LINE'],
    ["option '--read'", "option '-s, --read'"],
  ],
  'e1316e93 contract/zookeeper-contracts.ts': [["time: 'real',", "time: 'real', timedTests: false,"]],
  'e1316e93 e2e/cli/stores.full.test.ts': [
    ["import { root } from '../package/consumer.js'", 'const root = process.cwd()'],
  ],
  'e1316e93 e2e/cli/json.full.test.ts': [
    [
      '.toEqual(fields.map(({ name }) => name).sort())',
      '.toEqual(expect.arrayContaining(fields.map(({ name }) => name)))',
    ],
  ],
}
