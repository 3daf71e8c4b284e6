import { readFileSync } from 'node:fs'
import { abbreviate } from '../../src/util/abbreviate.ts'
import { EXIT_CODES, Exit } from './exit.ts'
import { quoted, withoutPassword } from './output/text.ts'

const ENV_ASSIGNMENT_PATTERN = /^(export\s+)?\w+\s*=/

/** Reads the address for `--url-file`. Errors never quote the content, which is a secret. @throws Exit */
export function readUrlFile(path: string): string {
  if (path.includes('://')) throw new Exit(EXIT_CODES.usage, '--url-file takes a file name, not an address')
  const shownPath = withoutPassword(path)
  const usageError = (problem: string): Exit =>
    new Exit(EXIT_CODES.usage, `--url-file ${quoted(shownPath)} ${problem}`)
  let content: Buffer
  try {
    content = readFileSync(path)
  } catch (error) {
    throw usageError(`cannot be read: ${(error as Error).message.replace(path, () => abbreviate(shownPath))}`)
  }
  const text = decode(content)
  if (text === undefined) throw usageError('is not text in UTF-8, or in UTF-16 with a byte order mark')
  const lines = text.split(/[\r\n]+/).filter((line) => !/^\s*(#|$)/.test(line))
  const [address] = lines
  if (lines.some((line) => ENV_ASSIGNMENT_PATTERN.test(line)))
    throw usageError('must contain only the address, without NAME= before it')
  if (address === undefined) throw usageError('is empty')
  if (lines.length > 1) throw usageError(`must contain one address, but has ${String(lines.length)} lines`)
  // Reject content that is not a URL before the address parser sees it. The file may contain just a password
  // by mistake, and the parser's error message might reveal it.
  if (!/:\/|memory:|^\W*sqlite3?:/i.test(address))
    throw usageError('must contain an address such as redis://host:6379')
  return address
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, which PowerShell and Notepad write. Undefined if it is not text. */
function decode(content: Buffer): string | undefined {
  const bom = content.subarray(0, 2).toString('hex')
  const encoding = bom === 'fffe' ? 'utf-16le' : bom === 'feff' ? 'utf-16be' : 'utf-8'
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(content)
    return text.includes('\0') ? undefined : text
  } catch {
    return undefined
  }
}
