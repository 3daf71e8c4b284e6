/**
 * Redis glob patterns, matched on UTF-8 bytes as Redis does: `*` anything, `?` one byte, `[abc]` or `[a-c]` a
 * set, `[^abc]` a negated set, `\x` a literal character.
 */

interface Token {
  /** Tests one character; undefined for `*`. */
  readonly matches: ((character: string) => boolean) | undefined
}

/** Describes a likely mistake in a pattern, such as an unclosed `[`; undefined if there is none. */
export function findGlobMistake(pattern: string): string | undefined {
  const characters = bytesOf(pattern)
  for (let index = 0; index < characters.length; index += 1) {
    if (characters[index] === '[') {
      const set = parseSet(characters, index)
      if (set === undefined) return "its '[' is never closed"
      if (set.ranges.length === 0) return 'it has an empty set'
      // Redis matches single bytes. A non-ASCII character has several, and their order in a range depends on
      // whether the CPU's `char` is signed.
      if (set.ranges.flat().some((end) => end > '\x7f')) return 'it has a character outside ASCII in a set'
      index = set.end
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

/** The only text a pattern matches, or undefined if it has wildcards. */
export function globLiteral(pattern: string): string | undefined {
  const withoutEscapes = pattern.replace(/\\([^])/g, '')
  return /[*?[]/.test(withoutEscapes) ? undefined : pattern.replace(/\\([^])/g, '$1')
}

/** Compiles a pattern in which `findGlobMistake` found no mistake. */
export function globMatcher(pattern: string): (text: string) => boolean {
  const tokens = tokenize(pattern)
  return (text) => matchesTokens(tokens, bytesOf(text))
}

function matchesTokens(tokens: readonly Token[], text: readonly string[]): boolean {
  let [tokenIndex, index, lastStarIndex, backtrackIndex] = [0, 0, -1, 0]
  while (index < text.length) {
    const current = tokens[tokenIndex]
    if (current !== undefined && current.matches === undefined) {
      lastStarIndex = tokenIndex
      tokenIndex += 1
      backtrackIndex = index
    } else if (current?.matches?.(text[index] ?? '') === true) {
      tokenIndex += 1
      index += 1
    } else if (lastStarIndex >= 0) {
      // Backtrack: the last star consumes one more character.
      backtrackIndex += 1
      index = backtrackIndex
      tokenIndex = lastStarIndex + 1
    } else return false
  }
  return tokens.slice(tokenIndex).every((rest) => rest.matches === undefined)
}

function tokenize(pattern: string): readonly Token[] {
  const tokens: Token[] = []
  const characters = bytesOf(pattern)
  for (let index = 0; index < characters.length; index += 1) {
    const character = characters[index] ?? ''
    if (character === '*') tokens.push({ matches: undefined })
    else if (character === '?') tokens.push({ matches: () => true })
    else if (character === '[') {
      const set = parseSet(characters, index)
      if (set === undefined) return tokens
      tokens.push({ matches: (byte) => setContains(set, byte) })
      index = set.end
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

/** Parses the set at `start` as Redis does; undefined if it is unclosed. */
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
      // The third character ends the range, even if it is `]`.
      ranges.push(first <= third ? [first, third] : [third, first])
      index += 2
    } else ranges.push([first, first])
  }
  return undefined
}

function setContains({ negated, ranges }: CharacterSet, character: string): boolean {
  return ranges.some(([from, to]) => from <= character && character <= to) !== negated
}
