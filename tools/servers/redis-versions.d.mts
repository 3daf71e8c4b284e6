/** The servers of other versions that tests can ask for, oldest first. */
export type ServerName = 'redis-7.0' | 'redis-8.0' | 'valkey-8.0' | 'valkey-8.1' | 'valkey-9'

/** All of them. */
export const SERVER_NAMES: readonly ServerName[]

/** The path of a server that was brought before; undefined if it was not. */
export function findServer(name: ServerName, env?: NodeJS.ProcessEnv): string | undefined

/** The same, after bringing it into the cache folder if need be. Throws an error whose message is one line. */
export function ensureServer(name: ServerName, env?: NodeJS.ProcessEnv): Promise<string>

/** The version that a server's program says it has. */
export function versionOf(path: string): string
