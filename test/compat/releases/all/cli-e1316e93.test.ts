/** Runs the CLI tests of e1316e93 against the current build. */
import { suiteOfRelease, testFilesOf } from '../suites-of-release.js'

/** These check the release's own package or its internals, or run in ../cli-suites.test.ts. */
const OTHER_FILES = /^(package|process.*|compile-cache|values|run|json\.full)$/

for (const name of testFilesOf('e1316e93', 'e2e/cli'))
  if (!OTHER_FILES.test(name)) suiteOfRelease('e1316e93', `e2e/cli/${name}`)
