/** Runs the CLI tests of the latest release against the current build. */
import { suiteOfRelease, testFilesOf } from '../suites-of-release.js'

/** These check the release's own package or its internals, or run in ../cli-suites.test.ts. */
const OTHER_FILES = /^(package|process.*|compile-cache|must-lead|values|run|json\.full)$/

for (const name of testFilesOf('e2e/cli')) if (!OTHER_FILES.test(name)) suiteOfRelease(`e2e/cli/${name}`)
