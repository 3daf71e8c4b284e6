/** The value of `--import` that lets a child process run a TypeScript program. */
export const TS_LOADER = new URL('../../tools/test/bundled.mjs', import.meta.url).href
