import { LATEST_RELEASE } from '../../../tools/test/release.mjs'

/**
 * Replacements in the text of released tests, by commit and file, for changes that are no break: a reworded message,
 * an added field, a moved internal module, or the test's setup. The rest of each test still counts. Other changes
 * belong in exceptions.ts.
 */
export const EDITS: Readonly<Record<string, readonly (readonly [from: string, to: string])[]>> = {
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
