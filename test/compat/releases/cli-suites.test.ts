/** Runs a sample of the latest release's own CLI tests against the current build. The others are in all/. */
import { suiteOfRelease } from './suites-of-release.js'

suiteOfRelease('e2e/cli/run')
// It reads the shapes of `--json` from the release's own manual.
suiteOfRelease('e2e/cli/json.full')
