/** Every version that can be asked for by name, such as `mysql-8.4`. */
export const DATABASE_NAMES: readonly string[]

/**
 * The folder of a database's programs, if they are there already; undefined if not. `postgres`, `mysql`, `mariadb` and
 * `pgbouncer` are those that the environment names, else those on the path, else the usual version in the cache folder.
 * A version is looked for in the cache folder only.
 */
export function findDatabase(name: string, env?: NodeJS.ProcessEnv): string | undefined

/** The same, after bringing them into the cache folder if need be. Throws an error whose message is one line. */
export function ensureDatabase(name: string, env?: NodeJS.ProcessEnv): Promise<string>
