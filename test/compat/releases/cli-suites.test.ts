/** Runs a sample of the latest release's own CLI tests against the current build. The others are in all/. */
import { LATEST_RELEASE } from '../../../tools/test/release.mjs'
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease(LATEST_RELEASE, 'e2e/cli/run')
// It reads the shapes of `--json` from the release's own manual.
suiteOfRelease(LATEST_RELEASE, 'e2e/cli/json.full')
