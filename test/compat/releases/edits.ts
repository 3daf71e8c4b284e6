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
  // The release's simulator sometimes sends `del` for an expired key.
  [`${LATEST_RELEASE} sim/stores/redis.ts`]: [
    ["'PEXPIRE', [key], '1'", "'SET', [key], '', 'PX', '1'"],
    [':expire$/', ':(set|expire)$/'],
    ["payload === 'expire'", '/^(set|expire)$/.test(payload)'],
  ],
  // These two helpers of the release leave shared memory behind.
  [`${LATEST_RELEASE} stores/sql/sqlite/lock-file.ts`]: [
    ['const PARENT_FOLDER', "import { makeTmpfsFolder } from '/test/support/tmpfs.ts'\nconst unused"],
    ["mkdtempSync(join(PARENT_FOLDER, 'holdfast-sqlite-'))", 'makeTmpfsFolder()'],
  ],
  [`${LATEST_RELEASE} support/databases/postgres.ts`]: [
    [
      'export function startPostgres(',
      "export { startPostgres } from '/test/support/databases/postgres.ts'\nfunction unused(",
    ],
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
