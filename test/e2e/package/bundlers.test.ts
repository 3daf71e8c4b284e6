import { ESBUILD_ESM } from './bundlers.ts'
import { minified, testBundles } from './bundlers.suite.ts'

testBundles([minified(ESBUILD_ESM)])
