/** Lets the copies of a client log in with its current password, which the application may rotate at any time. */
import type { IoredisClient } from './client.ts'

const CREDENTIALS = ['username', 'password', 'sentinelUsername', 'sentinelPassword'] as const

/** The password in each cluster's `redisOptions` when Holdfast was first given the client. */
const firstPasswords = new WeakMap<IoredisClient, unknown>()

export function rememberPassword(client: IoredisClient): void {
  if (!firstPasswords.has(client)) firstPasswords.set(client, client.options.redisOptions?.password)
}

/** Makes a single-server copy of `client`, or of one of its nodes, look up the credentials at each login. */
export function followCredentials(copy: IoredisClient, client: IoredisClient): IoredisClient {
  for (const name of CREDENTIALS) {
    const copiedValue = copy.options[name]
    let assignedValue: unknown
    Object.defineProperty(copy.options, name, {
      enumerable: true,
      configurable: true,
      get: () => assignedValue ?? currentOptionsFor(copy, client)?.[name] ?? copiedValue,
      // An application that wraps `duplicate()` may keep the copies current itself.
      set: (value: unknown) => {
        assignedValue = value
      },
    })
  }
  return copy
}

/** A cluster has its password both in `redisOptions` and in each node, and applications rotate either. */
function currentOptionsFor(copy: IoredisClient, client: IoredisClient): IoredisClient['options'] | undefined {
  if (client.nodes === undefined) return client.options
  const { redisOptions } = client.options
  if (redisOptions?.password !== firstPasswords.get(client)) return redisOptions
  const { host, port } = copy.options
  return client.nodes().find(({ options }) => options.host === host && options.port === port)?.options
}
