import type * as Tls from 'node:tls'

/** Returns `node:tls`. It is loaded on first use, because loading takes several milliseconds. */
export function nodeTls(): typeof Tls {
  return process.getBuiltinModule('node:tls')
}
