import { IS_FULL_MATRIX } from '../../support/matrix.js'
import { ESBUILD_CJS, ESBUILD_ESM, ROLLUP, VITE, WEBPACK } from './bundlers.js'
import { minified, plain, testBundles } from './bundlers.suite.js'

// webpack and Rollup are slow and both minify with Terser, so each gets one of the two cases by default.
const slowCases = IS_FULL_MATRIX ? [plain(WEBPACK), minified(ROLLUP)] : []

testBundles([
  plain(ESBUILD_CJS),
  plain(ESBUILD_ESM),
  minified(ESBUILD_CJS),
  minified(WEBPACK),
  plain(ROLLUP),
  plain(VITE),
  minified(VITE),
  ...slowCases,
])
