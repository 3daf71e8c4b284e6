import { isContended } from '../../../src/stores/sql/connections/errors.ts'
import type { NewRow } from '../../../src/stores/sql/dialects/dialect.ts'
import type { Table } from '../../../src/stores/sql/table.ts'

/** Writes a row as another program would: only if it has the expected version, or does not exist. Resolves to whether it did. */
export async function writeRow(table: Table, row: NewRow, expected?: number): Promise<boolean> {
  try {
    const { written } = await table.run((dialect) =>
      expected === undefined
        ? dialect.insert([row])
        : dialect.update([{ ...row, expected, notifications: [] }]),
    )
    return written.size === 1
  } catch (error) {
    if (isContended(error)) return false
    throw error
  }
}
