/** Every version that can be asked for by name. */
export const ZOOKEEPER_VERSIONS: readonly string[]

/**
 * The folder of a server's class path, if it is there already; undefined if not. Without a version it is the one that the
 * environment names, else the usual one. A version is looked for in the cache folder only.
 */
export function findZookeeper(version?: string, env?: NodeJS.ProcessEnv): string | undefined

/** The same, after bringing it into the cache folder if need be. Throws an error whose message is one line. */
export function ensureZookeeper(version?: string, env?: NodeJS.ProcessEnv): Promise<string>
