import { EngineError, type EngineErrorDetails } from '../../../engine/engine.js'
import { fieldOf } from '../../../util/sql-query.js'
import { SqlConflict, toReadableError } from '../connections/errors.js'

/** Primary result codes. https://sqlite.org/rescode.html */
const CODE_NAMES: Readonly<Record<number, string>> = {
  1: 'ERROR',
  5: 'BUSY',
  6: 'LOCKED',
  7: 'NOMEM',
  8: 'READONLY',
  10: 'IOERR',
  11: 'CORRUPT',
  13: 'FULL',
  15: 'PROTOCOL',
  26: 'NOTADB',
}

/** The error text for a file with other content. */
export const NOT_A_DATABASE_MESSAGE =
  'The file is not a SQLite database. Name a new file, which Holdfast creates'

type Meaning = readonly [EngineErrorDetails['kind'], string]

const MEANINGS: Readonly<Record<string, Meaning>> = {
  NOMEM: ['unavailable', 'SQLite is out of memory'],
  FULL: ['unavailable', 'The disk of the lock file is full'],
  IOERR: ['unavailable', 'The lock file cannot be read or written, perhaps because the disk is full'],
  READONLY: ['refused', 'The lock file, or its -wal or -shm file, is read-only for this user'],
  NOTADB: ['refused', NOT_A_DATABASE_MESSAGE],
  CORRUPT: [
    'refused',
    'The lock file is damaged. Stop its users, and delete it with its -wal and -shm files',
  ],
}

/** Returns the name of an error's primary result code. node:sqlite reports a number, and the packages a name. */
function codeNameOf(error: unknown): string {
  const number = fieldOf(error, 'errcode') ?? fieldOf(error, 'rawCode')
  if (typeof number === 'number') return CODE_NAMES[number & 0xff] ?? ''
  return /^SQLITE_([A-Z]+)/.exec(String(fieldOf(error, 'code')))?.[1] ?? ''
}

/** Whether a statement had no effect because another connection was using the file. */
export function isBusy(error: unknown): boolean {
  return ['BUSY', 'LOCKED', 'PROTOCOL'].includes(codeNameOf(error))
}

/** Converts an error of SQLite or the file system to the engine's terms. */
export function translateError(error: unknown): EngineError | SqlConflict {
  if (error instanceof EngineError || error instanceof SqlConflict) return error
  const code = codeNameOf(error)
  const { message } = toReadableError(error)
  if (code === 'ERROR' && message.includes('no such table')) return new SqlConflict('no-table', error)
  const [kind, explanation] = MEANINGS[code] ?? ['refused', 'The lock file cannot be used']
  const cause = new Error(`${explanation} (${message})`, { cause: error })
  // A commit whose fsync has failed may still be in the log, and reappear after a crash.
  const outcome = code === 'IOERR' ? 'unknown' : 'not-applied'
  return new EngineError(cause.message, { kind, outcome, cause })
}

/** Creates the error for an operation that had no effect. Users see its cause, which repeats the message. */
export function fileError(message: string, kind: 'refused' | 'unavailable' = 'refused'): EngineError {
  return new EngineError(message, { kind, outcome: 'not-applied', cause: new Error(message) })
}
