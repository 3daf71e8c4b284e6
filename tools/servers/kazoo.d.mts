/** Resolves to a folder for `PYTHONPATH` that holds kazoo. */
export function ensureKazoo(env?: NodeJS.ProcessEnv): Promise<string>
