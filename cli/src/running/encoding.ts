import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { EXIT_CODES, Exit } from '../exit.ts'
import { quoted, withoutPassword } from '../output/text.ts'

/** What Node substitutes for bytes that are not UTF-8. */
const REPLACEMENT_CHARACTER = '\uFFFD'

/**
 * Refuses arguments and environment variables that are not UTF-8, because Node would pass on different bytes.
 * @throws Exit
 */
export function checkEncoding(argv: readonly string[]): void {
  const possiblyInvalidArgs = argv.filter((arg) => arg.includes(REPLACEMENT_CHARACTER))
  const invalidRawArgs = findNonUtf8Entries('cmdline', possiblyInvalidArgs)
  // Compare with `endsWith`, because the raw argument may have an option name in front, as in
  // `--command=LINE`.
  const invalidArg = possiblyInvalidArgs.find((decodedArg) =>
    invalidRawArgs.some((entry) => entry.endsWith(decodedArg)),
  )
  if (invalidArg !== undefined)
    throw new Exit(
      EXIT_CODES.usage,
      `The argument ${quoted(withoutPassword(invalidArg))} is not valid UTF-8 and cannot be passed on unchanged. Put it in a script, or read it from a file`,
    )
  const variables = Object.entries(process.env).map(([name, value = '']) => `${name}=${value}`)
  const [name] = findNonUtf8Entries('environ', variables).map((entry) => entry.split('=')[0])
  if (name !== undefined)
    throw new Exit(
      EXIT_CODES.usage,
      `The environment variable ${name} is not valid UTF-8 and cannot be passed on unchanged. Unset it, or set it inside the command`,
    )
}

/**
 * Returns this process's arguments or environment entries that are not valid UTF-8, by reading their raw
 * bytes from /proc. Without /proc, returns the `decodedEntries` that contain U+FFFD.
 */
function findNonUtf8Entries(
  file: 'cmdline' | 'environ',
  decodedEntries: readonly string[],
): readonly string[] {
  try {
    return readFileSync(`/proc/self/${file}`, 'latin1')
      .split('\0')
      .map((entry) => Buffer.from(entry, 'latin1'))
      .filter((bytes) => !isUtf8(bytes))
      .map(String)
  } catch {
    return decodedEntries.filter((entry) => entry.includes(REPLACEMENT_CHARACTER))
  }
}
