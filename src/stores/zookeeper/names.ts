/** How names become parts of paths. */

/** They stay as they are, so that other programs find them by the names that they know. */
const SAFE = /^[A-Za-z0-9\-_.:@+=,]$/
const ENCODED = /%([\dA-F]{2})/g

/** One name, one part: a slash inside must not put places of one lock among those of another. */
export function partOf(name: string): string {
  // As parts of a path, these two mean something else.
  if (name === '.' || name === '..') return name.replaceAll('.', '%2E')
  let part = ''
  for (const letter of name) part += SAFE.test(letter) ? letter : encoded(letter)
  return part
}

/** The name again; undefined: it was made by somebody else. */
export function nameIn(part: string): string | undefined {
  try {
    const bytes = Buffer.from(
      part.replace(ENCODED, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))),
      'latin1',
    )
    const name = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return partOf(name) === part ? name : undefined
  } catch {
    return undefined
  }
}

function encoded(letter: string): string {
  return [...Buffer.from(letter)]
    .map((byte) => `%${byte.toString(16).toUpperCase().padStart(2, '0')}`)
    .join('')
}
