/** Why a statement did nothing, where the engine can go on by itself. */
export type ConflictReason =
  /** Somebody else was quicker: a deadlock, a serialization failure, a duplicate key. */
  | 'quicker'
  /** The table is not there. */
  | 'no-table'

/** The database refused a statement, and surely did not execute it; the engine knows what to do. */
export class SqlConflict extends Error {
  override readonly name: string = 'SqlConflict'
  readonly reason: ConflictReason

  constructor(reason: ConflictReason, cause: unknown) {
    super(`the database refused a statement: ${reason}`, { cause })
    this.reason = reason
  }
}

/** Whether a statement failed because the table does not exist. */
export function isTableMissing(error: unknown): boolean {
  return error instanceof SqlConflict && error.reason === 'no-table'
}

/** A statement that was refused since somebody was quicker has done nothing. @throws anything else */
export function unlessQuicker(error: unknown): undefined {
  if (!(error instanceof SqlConflict) || error.reason !== 'quicker') throw error
}
