import { ESBUILD_ESM } from './bundlers.js'
import { minified, testBundles } from './bundlers.suite.js'

testBundles([minified(ESBUILD_ESM)])
