import { smokeTest } from './runtimes.suite.ts'

const args = ['run', '--cached-only', '--allow-read', '--allow-write=.', '--allow-env', '--allow-sys']

smokeTest('deno', [...args, '--allow-net=127.0.0.1'])
// Deno permits the addresses of a host name only if it has looked them up itself.
smokeTest('deno', [...args, '--allow-net=localhost'], 'localhost')
