/** What `apt-get indextargets --format` is to print for {@link mirrorOf}. */
export const TARGETS: string

/** A mirror of Debian, and the file among apt's sources that names it. Throws where there is none. */
export function mirrorOf(targets: string): { readonly address: string; readonly file: string }

/** A source of apt's, as text, for other suites of that mirror; `text` is that of the file that names it. */
export function sourceFor(suites: readonly string[], address: string, text: string): string
