/** A lock's name is never longer, so messages have it whole. */
const MAX_UNABBREVIATED_LENGTH = 1_024
const ABBREVIATED_LENGTH = 200

/** Shortens very long text for a message, to its beginning and its length. */
export function abbreviate(text: string): string {
  if (text.length <= MAX_UNABBREVIATED_LENGTH) return text
  const beginning = text.slice(0, ABBREVIATED_LENGTH).replace(/[\uD800-\uDBFF]$/, '')
  return `${beginning}… (${String(text.length)} characters)`
}
