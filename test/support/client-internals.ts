/** Clients as they would be if a later release hid some of their parts from us. */

/** What we use of each library beside its public methods. */
export const CLIENT_INTERNALS = {
  ioredis: ['connectionEpoch', 'createBuiltinCommand', 'condition', 'manuallyClosing', 'slots', 'stream'],
  'node-redis': ['socketEpoch', '_slots', '_execute', '_clientId', '_keyPrefix'],
  'valkey-glide': ['isClosed', 'config'],
} as const

/** Methods that give other clients of the library. */
const CLIENT_FACTORIES: ReadonlySet<PropertyKey> = new Set(['nodes', 'duplicate'])

const views = new WeakMap<object, object>()

/** The same client without these parts, as are the clients that it makes. The client itself goes on using them. */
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
