/** Simulates future client releases that no longer expose the internals that Holdfast uses. */

/** The non-public members that Holdfast uses in each library. */
export const CLIENT_INTERNALS = {
  ioredis: ['connectionEpoch', 'createBuiltinCommand', 'condition', 'manuallyClosing', 'stream'],
  'node-redis': ['socketEpoch', '_slots', '_clientId', '_keyPrefix'],
  'valkey-glide': ['isClosed', 'config'],
} as const

/** Methods that return other clients of the same library. */
const CLIENT_FACTORIES: ReadonlySet<PropertyKey> = new Set(['nodes', 'duplicate'])

const views = new WeakMap<object, object>()

/**
 * Returns a view of the client, and of clients derived from it, that hides these members. The client itself
 * still uses them.
 */
export function withoutMembers<T extends object>(client: T, names: readonly string[]): T {
  const known = views.get(client)
  if (known !== undefined) return known as T
  const view = new Proxy(client, {
    has: (_, name) => !names.includes(String(name)) && name in client,
    get: (_, name) => {
      if (names.includes(String(name))) return undefined
      const value: unknown = Reflect.get(client, name)
      if (typeof value !== 'function') return value
      if (!CLIENT_FACTORIES.has(name)) return value.bind(client) as unknown
      return (...args: readonly unknown[]) => hideInResult(Reflect.apply(value, client, args), names)
    },
  })
  views.set(client, view)
  return view
}

function hideInResult(made: unknown, names: readonly string[]): unknown {
  if (Array.isArray(made)) return made.map((item: object) => withoutMembers(item, names))
  return withoutMembers(made as object, names)
}
