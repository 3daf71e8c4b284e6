import { ROLLUP, VITE, WEBPACK } from './bundlers.js'
import { casesOf, testBundles } from './bundlers.suite.js'

testBundles([WEBPACK, ROLLUP, VITE].flatMap(casesOf))
