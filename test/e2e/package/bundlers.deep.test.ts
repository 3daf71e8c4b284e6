import { IS_FULL_MATRIX } from '../../support/matrix.js'
import { ESBUILD_CJS, ESBUILD_ESM, ROLLUP, VITE, WEBPACK } from './bundlers.js'
import { minified, plain, testBundles } from './bundlers.suite.js'

// The slower bundlers get one of the two cases by default. webpack and Rollup both minify with Terser.
const slowCases = IS_FULL_MATRIX ? [plain(WEBPACK), minified(ROLLUP), plain(VITE)] : []

testBundles([
  plain(ESBUILD_CJS),
  plain(ESBUILD_ESM),
  minified(ESBUILD_CJS),
  minified(WEBPACK),
  plain(ROLLUP),
  minified(VITE),
  ...slowCases,
])
