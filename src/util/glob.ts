/**
 * Implements Redis glob patterns. As in Redis, patterns are matched against UTF-8 bytes. `*` matches any
 * sequence, `?` matches one byte, `[abc]` and `[a-c]` match a byte in the set, and `[^abc]` matches a byte
 * outside it. A backslash escapes the next character.
 */

interface GlobToken {
  /** Tests whether this token matches a character. For the wildcard `*`, this property is undefined. */
  readonly matches: ((character: string) => boolean) | undefined
}

/** Describes a likely mistake in a pattern, such as an unclosed `[`; undefined if there is none. */
export function findGlobMistake(pattern: string): string | undefined {
  const characters = bytesOf(pattern)
  for (let index = 0; index < characters.length; index += 1) {
    if (characters[index] === '[') {
      const characterSet = parseSet(characters, index)
      if (characterSet === undefined) return "its '[' is never closed"
      if (characterSet.ranges.length === 0) return 'it has an empty set'
      // Reject non-ASCII characters inside `[...]`. Redis matches one byte at a time, and such a character
      // takes several bytes. A range of such bytes also matches differently on different server platforms.
      if (characterSet.ranges.flat().some((rangeBound) => rangeBound > '\x7f'))
        return 'it has a character outside ASCII in a set'
      index = characterSet.end
    } else if (characters[index] === '\\') {
      if (index === characters.length - 1) return 'it ends with a backslash'
      index += 1
    }
  }
  return undefined
}

/** Returns a pattern that matches only this text. */
export function globEscape(text: string): string {
  return text.replace(/[\\*?[\]^]/g, '\\$&')
}

/**
 * Returns the exact text that a pattern without wildcards matches, or undefined if the pattern has wildcards.
 */
export function globLiteral(pattern: string): string | undefined {
  const withoutEscapes = pattern.replace(/\\([^])/g, '')
  return /[*?[]/.test(withoutEscapes) ? undefined : pattern.replace(/\\([^])/g, '$1')
}

/**
 * Returns a function that tests text against a glob pattern. Validate the pattern with `findGlobMistake`
 * first.
 */
export function globMatcher(pattern: string): (text: string) => boolean {
  const tokens = tokenize(pattern)
  return (text) => matchesTokens(tokens, bytesOf(text))
}

function matchesTokens(tokens: readonly GlobToken[], text: readonly string[]): boolean {
  let [tokenIndex, textIndex, lastStarIndex, backtrackIndex] = [0, 0, -1, 0]
  while (textIndex < text.length) {
    const currentToken = tokens[tokenIndex]
    if (currentToken !== undefined && currentToken.matches === undefined) {
      lastStarIndex = tokenIndex
      tokenIndex += 1
      backtrackIndex = textIndex
    } else if (currentToken?.matches?.(text[textIndex] ?? '') === true) {
      tokenIndex += 1
      textIndex += 1
    } else if (lastStarIndex >= 0) {
      // Backtrack: the last star consumes one more character.
      backtrackIndex += 1
      textIndex = backtrackIndex
      tokenIndex = lastStarIndex + 1
    } else return false
  }
  return tokens.slice(tokenIndex).every((token) => token.matches === undefined)
}

function tokenize(pattern: string): readonly GlobToken[] {
  const tokens: GlobToken[] = []
  const characters = bytesOf(pattern)
  for (let index = 0; index < characters.length; index += 1) {
    const character = characters[index] ?? ''
    if (character === '*') tokens.push({ matches: undefined })
    else if (character === '?') tokens.push({ matches: () => true })
    else if (character === '[') {
      const characterSet = parseSet(characters, index)
      if (characterSet === undefined) return tokens
      tokens.push({ matches: (byte) => setContains(characterSet, byte) })
      index = characterSet.end
    } else {
      const literal = character === '\\' ? characters[(index += 1)] : character
      tokens.push({ matches: (byte) => byte === literal })
    }
  }
  return tokens
}

/** Splits text into its UTF-8 bytes, each represented by one Latin-1 character. */
function bytesOf(text: string): readonly string[] {
  return Array.from(Buffer.from(text).toString('latin1'))
}

interface CharacterSet {
  /** The index of the closing `]`. */
  readonly end: number
  readonly negated: boolean
  readonly ranges: readonly (readonly [from: string, to: string])[]
}

/**
 * Parses the character set, such as `[a-c]`, that begins at index `start`. Returns undefined if the closing
 * `]` is missing.
 */
function parseSet(pattern: readonly string[], start: number): CharacterSet | undefined {
  const negated = pattern[start + 1] === '^'
  const ranges: (readonly [string, string])[] = []
  for (let index = start + (negated ? 2 : 1); index < pattern.length; index += 1) {
    const [first = '', second, third] = pattern.slice(index, index + 3)
    if (first === ']') return { end: index, negated, ranges }
    if (first === '\\' && second !== undefined) {
      ranges.push([second, second])
      index += 1
    } else if (second === '-' && third !== undefined) {
      // In a range such as `a-c`, Redis takes the character after `-` as the upper bound, even if it is `]`.
      ranges.push(first <= third ? [first, third] : [third, first])
      index += 2
    } else ranges.push([first, first])
  }
  return undefined
}

function setContains({ negated, ranges }: CharacterSet, character: string): boolean {
  return ranges.some(([from, to]) => from <= character && character <= to) !== negated
}
