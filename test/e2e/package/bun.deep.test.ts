import { smokeTest } from './runtimes.suite.js'

smokeTest('bun', ['--no-install'])
