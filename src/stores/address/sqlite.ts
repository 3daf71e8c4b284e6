import { invalidAddress, MOVE_ADVICE, percentDecode, VARIABLE_REFERENCE } from './syntax.ts'

/** A parsed `sqlite:` address. */
export interface SqliteAddress {
  readonly store: 'sqlite'
  readonly display: string
  /** The absolute path of the file. Symbolic links are not resolved. */
  readonly path: string
}

const UNEXPANDED =
  'has a reference to a variable that was not expanded, so the locks have been in a file with that very name. ' +
  `To keep them there, percent-encode the absolute path, as in sqlite:///var/%24NAME.db. ${MOVE_ADVICE}`

/** Patterns for text that is not the path of a file, each with its error text. The first match is used. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^\/*$/, 'has no path: write sqlite:./locks.db'],
  [/^(file:|\/*):memory:|[?&]mode=memory/i, 'names a database that other processes cannot see: use memory:'],
  [/^file:/i, 'must not have "file:" before its path: write sqlite:./locks.db'],
  [/^\/\/[^/]/, 'has two slashes before its path: write sqlite:./locks.db or sqlite:/absolute/locks.db'],
  [/\?/, 'has parameters, but sqlite: takes only a path'],
  [/\s#/, 'ends with a comment: put the comment on a line of its own'],
  [/^~[^/\\]/, "begins with another user's home folder: write the absolute path"],
  ...[/^(\$|%\w+%)/, VARIABLE_REFERENCE, /^(?!\/{3}).*%[A-Z_]{3}\w*%/].map(
    (pattern) => [pattern, UNEXPANDED] as const,
  ),
  [
    /^(\/{3})?[a-z]:(?![/\\])/i,
    'has no slash after its drive letter, so the file has been in the working folder of each program. If the path has lost its backslashes, write it as sqlite:C:/locks/app.db',
  ],
  [/^\s/, 'has white space before its path'],
  [/(^~|[/\\]|(^|[/\\])\.\.?)$/, 'names a folder, but must name a file: write sqlite:./locks.db'],
]

/**
 * Parses the text after `sqlite:`. It is a literal path, except that `~/` is the home folder. In the URL form
 * `sqlite:///path`, it is percent-encoded.
 * @throws TypeError if the text is not the path of a file
 */
export function parseSqliteAddress(text: string): SqliteAddress {
  const [, mistake] = MISTAKES.find(([pattern]) => pattern.test(text)) ?? []
  if (mistake !== undefined) throw invalidAddress(mistake)
  const literal = text.startsWith('///') ? percentDecode(text.slice(2)).replace(/^\/(?=[a-z]:)/i, '') : text
  if (/\p{Cc}/u.test(literal)) throw invalidAddress('contains a control character, such as a line break')
  const home = literal.startsWith('~') ? process.getBuiltinModule('node:os').homedir() : undefined
  const path = process
    .getBuiltinModule('node:path')
    .resolve(home === undefined ? literal : home + literal.slice(1))
  return { store: 'sqlite', display: `sqlite:${path}`, path }
}
