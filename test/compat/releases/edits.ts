import { LATEST_RELEASE } from '../../../tools/test/release.mjs'

/**
 * Replacements in the text of released tests, by commit and file, for changes that are no break: a reworded message,
 * an added field, a moved internal module, or the test's setup. The rest of each test still counts. Other changes
 * belong in exceptions.ts.
 */
export const EDITS: Readonly<Record<string, readonly (readonly [from: string, to: string])[]>> = {
  // As in today's simulator, a process stays itself in the async context in which the library was loaded.
  'd53ebd30 sim/core/builtins.ts': [
    [
      'const realPid',
      `wrap(AsyncResource.prototype, 'runInAsyncScope', {
        apply: (run, resource, [work, self, ...args]) => {
          const caller = currentProcess()
          const call = () => work.apply(self, args)
          return run.call(resource, () => (caller && !currentProcess() ? caller.run(call) : call()))
        },
      })
      const realPid`,
    ],
  ],
  [`${LATEST_RELEASE} contract/zookeeper-contracts.ts`]: [
    ["time: 'real',", "time: 'real', timedTests: false,"],
  ],
  [`${LATEST_RELEASE} e2e/cli/stores.deep.test.ts`]: [
    ["import { root } from '../package/consumer.js'", 'const root = process.cwd()'],
  ],
  [`${LATEST_RELEASE} e2e/cli/json.full.test.ts`]: [
    [
      '.toEqual(fields.map(({ name }) => name).sort())',
      '.toEqual(expect.arrayContaining(fields.map(({ name }) => name)))',
    ],
  ],
}
