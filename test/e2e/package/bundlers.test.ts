import { ESBUILD } from './bundlers.js'
import { casesOf, testBundles } from './bundlers.suite.js'

testBundles(ESBUILD.flatMap(casesOf))
