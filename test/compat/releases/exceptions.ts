/**
 * What the latest release shows, and no longer works. Each value is a part of the bold lead of its upgrade step in the
 * changelog.
 */

/** By the page and line of the code block in the release, such as `docs/jobs.md:12`. */
export const BROKEN_BLOCKS: Readonly<Record<string, string>> = {}

/** By the name of the file in the release's `examples/`. */
export const BROKEN_EXAMPLES: Readonly<Record<string, string>> = {}
