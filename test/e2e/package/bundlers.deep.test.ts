import { IS_FULL_MATRIX } from '../../support/matrix.ts'
import { ESBUILD_CJS, ESBUILD_ESM, ROLLUP, VITE, WEBPACK } from './bundlers.ts'
import { minified, plain, testBundles } from './bundlers.suite.ts'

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
