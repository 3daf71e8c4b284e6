import { IS_FULL_MATRIX } from '../../support/matrix.js'
import { ESBUILD_CJS, ESBUILD_ESM, ROLLUP, VITE, WEBPACK } from './bundlers.js'
import { minified, plain, testBundles } from './bundlers.suite.js'

// webpack and Rollup are slow with node-redis, and slower still when they minify with Terser.
const slowCases = IS_FULL_MATRIX
  ? [plain(WEBPACK), minified(WEBPACK), plain(ROLLUP), minified(ROLLUP), plain(VITE)]
  : []

testBundles([
  plain(ESBUILD_CJS),
  plain(ESBUILD_ESM),
  minified(ESBUILD_CJS),
  { bundler: WEBPACK, client: 'ioredis', minify: false },
  { bundler: ROLLUP, client: 'ioredis', minify: false },
  minified(VITE),
  ...slowCases,
])
