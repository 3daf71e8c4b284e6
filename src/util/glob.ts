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
  for (let at = 0; at < characters.length; at += 1) {
    if (characters[at] === '[') {
      const set = parseSet(characters, at)
      if (set === undefined) return "its '[' is never closed"
      if (set.ranges.length === 0) return 'it has an empty set'
      // Redis matches single bytes. A non-ASCII character has several, and their order in a range depends on
      // whether the CPU's `char` is signed.
      if (set.ranges.flat().some((end) => end > '\x7f')) return 'it has a character outside ASCII in a set'
      at = set.end
    } else if (characters[at] === '\\') {
      if (at === characters.length - 1) return 'it ends with a backslash'
      at += 1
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
  const plain = pattern.replace(/\\([^])/g, '')
  return /[*?[]/.test(plain) ? undefined : pattern.replace(/\\([^])/g, '$1')
}

/** Compiles a pattern in which `findGlobMistake` found no mistake. */
export function globMatcher(pattern: string): (text: string) => boolean {
  const tokens = tokenize(pattern)
  return (text) => matchesTokens(tokens, bytesOf(text))
}

function matchesTokens(tokens: readonly Token[], text: readonly string[]): boolean {
  let [token, at, star, retry] = [0, 0, -1, 0]
  while (at < text.length) {
    const current = tokens[token]
    if (current !== undefined && current.matches === undefined) {
      star = token
      token += 1
      retry = at
    } else if (current?.matches?.(text[at] ?? '') === true) {
      token += 1
      at += 1
    } else if (star >= 0) {
      // Backtrack: the last star consumes one more character.
      retry += 1
      at = retry
      token = star + 1
    } else return false
  }
  return tokens.slice(token).every((rest) => rest.matches === undefined)
}

function tokenize(pattern: string): readonly Token[] {
  const tokens: Token[] = []
  const characters = bytesOf(pattern)
  for (let at = 0; at < characters.length; at += 1) {
    const character = characters[at] ?? ''
    if (character === '*') tokens.push({ matches: undefined })
    else if (character === '?') tokens.push({ matches: () => true })
    else if (character === '[') {
      const set = parseSet(characters, at)
      if (set === undefined) return tokens
      tokens.push({ matches: (other) => setContains(set, other) })
      at = set.end
    } else {
      const literal = character === '\\' ? characters[(at += 1)] : character
      tokens.push({ matches: (other) => other === literal })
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
  for (let at = start + (negated ? 2 : 1); at < pattern.length; at += 1) {
    const [first = '', second, third] = pattern.slice(at, at + 3)
    if (first === ']') return { end: at, negated, ranges }
    if (first === '\\' && second !== undefined) {
      ranges.push([second, second])
      at += 1
    } else if (second === '-' && third !== undefined) {
      // The third character ends the range, even if it is `]`.
      ranges.push(first <= third ? [first, third] : [third, first])
      at += 2
    } else ranges.push([first, first])
  }
  return undefined
}

function setContains({ negated: not, ranges }: CharacterSet, character: string): boolean {
  return ranges.some(([from, to]) => from <= character && character <= to) !== not
}
