/** Warns of names that look the same as another name, for example because a Windows file left a carriage return. */
import { abbreviate } from './abbreviate.ts'
import { addIfNew } from './objects.ts'

/** Control and format characters, line separators, and a no-break space at either end. */
const INVISIBLE_CHARACTER = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|^[\xa0\u2007\u202f]|[\xa0\u2007\u202f]$/u
const ALL_INVISIBLE_CHARACTERS = new RegExp(INVISIBLE_CHARACTER, 'gu')
/** NUL as a separator, and the tags in the emoji of a flag. */
const DELIBERATE_CHARACTERS = /(?<!^)\0(?!$)|(?<=\P{ASCII})[\u{e0020}-\u{e007f}]/gu
/** Joiners, zero-width spaces and direction marks, which emoji and scripts such as Persian and Khmer need. */
const SPELLING_CHARACTERS = /[\u200b-\u200f\u061c\u180e\u2060]/gu
const VISIBLE_NON_ASCII = /[^\p{ASCII}\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}]/u
const MAX_WARNED_NAMES = 10
const warnedNames = new Set<string>()

/** Whether a name has an invisible character that its spelling does not need. */
export function hasStrayInvisibleCharacter(name: string): boolean {
  if (!INVISIBLE_CHARACTER.test(name)) return false
  const spelled = VISIBLE_NON_ASCII.test(name) ? name.replace(SPELLING_CHARACTERS, '_') : name
  return INVISIBLE_CHARACTER.test(spelled.replace(DELIBERATE_CHARACTERS, ''))
}

/** Warns once each for up to ten names. The name is not cleaned, because that would split its lock during an upgrade. */
export function warnOfInvisibleCharacter(name: string): void {
  if (
    warnedNames.size >= MAX_WARNED_NAMES ||
    !hasStrayInvisibleCharacter(name) ||
    !addIfNew(warnedNames, name)
  )
    return
  const escapedName = abbreviate(name).replace(
    ALL_INVISIBLE_CHARACTERS,
    (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  )
  const found = name.includes('\r') ? 'a carriage return (Windows line ending)' : 'an invisible character'
  // `warn` cannot be imported here, because its module depends on the checks that call this function.
  process.emitWarning(
    `The name '${escapedName}' contains ${found}. It is used unchanged, so programs with the intended name do not share it. Correct it on all hosts at once`,
    { type: 'HoldfastWarning', code: 'HOLDFAST_INVISIBLE_CHARACTER' },
  )
}
