// Lays out built code with the project's formatter. The compilers give each item of a short list or object a line of
// its own, which makes the package larger and no easier to read.
import { format } from 'oxfmt'

/**
 * Changes only whitespace and punctuation. Like the compilers, it leaves long lines unwrapped as far as it can.
 * @param {string} fileName
 * @param {string} code
 * @returns {Promise<string>}
 */
export async function formatOutput(fileName, code) {
  const result = await format(fileName, code, {
    printWidth: 320,
    useTabs: true,
    semi: false,
    objectWrap: 'collapse',
    embeddedLanguageFormatting: 'off',
  })
  if (result.errors.length > 0)
    throw new Error(`${fileName} could not be formatted: ${result.errors[0].message}`)
  return result.code
}
