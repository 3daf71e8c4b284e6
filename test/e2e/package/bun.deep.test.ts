import { smokeTest } from './runtimes.suite.ts'

smokeTest('bun', ['--no-install'])
