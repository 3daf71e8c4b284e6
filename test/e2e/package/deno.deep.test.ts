import { smokeTest } from './runtimes.suite.js'

smokeTest('deno', [
  'run',
  '--cached-only',
  '--allow-read',
  '--allow-write=.',
  '--allow-env',
  '--allow-sys',
  '--allow-net=127.0.0.1',
])
