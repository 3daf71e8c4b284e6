/** A folder of the cache, which may not be there yet. */
export function cached(name: string, env: NodeJS.ProcessEnv): string
