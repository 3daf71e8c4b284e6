/** Resolves to the path of twemproxy's program, which is downloaded if necessary. */
export function ensureTwemproxy(env?: NodeJS.ProcessEnv): Promise<string>
