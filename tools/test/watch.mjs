// `npm run test:watch`: runs vitest in watch mode. The arguments go to vitest; without any, it runs the quick tests.
import { INSTALL_EXTRAS_FLAG, runNode, VITEST_CLI } from './vitest.mjs'

const args = process.argv.slice(2)
process.exitCode = await (args.length > 0
  ? runNode([VITEST_CLI, 'watch', '--reporter=default', INSTALL_EXTRAS_FLAG, ...args])
  : runNode([VITEST_CLI, 'watch', '--project=holdfast'], { HOLDFAST_TESTS: 'quick' }))
