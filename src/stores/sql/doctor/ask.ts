import type { ProbeResult } from '../../../engine/facts.js'
import type { SqlValue } from '../connections/port.js'
import { SqlConflict } from '../connections/conflict.js'
import type { Connections } from '../connections/connections.js'
import { reasonOf } from '../connections/errors.js'

/** What a question gives: columns in their order, as text, which is empty for NULL. */
export type Rows = readonly (readonly string[])[]

/** Sends one statement that changes nothing. Rejects with what the database says. */
export type Ask = (text: string, values?: readonly SqlValue[]) => Promise<Rows>

/** Asks over the engine's own connections, which bound the time of each statement. */
export function asking(connections: Connections): Ask {
  return async (text, values = []) => {
    const { rows } = await connections.run({ text, values })
    return rows.map((row) => row.map(textOf))
  }
}

function textOf(cell: unknown): string {
  const text = String(cell)
  return cell === null ? '' : text
}

/** The answer, or why there is none. Never rejects. */
export async function asked<T>(work: Promise<T>): Promise<ProbeResult<T>> {
  try {
    return { value: await work }
  } catch (error) {
    return { why: whyOf(error) }
  }
}

/** The database's own words, where it has said any. */
export function whyOf(error: unknown): string {
  return reasonOf(error instanceof SqlConflict ? error.cause : error).message
}

/** The first row. */
export function first([row = []]: Rows): readonly string[] {
  return row
}
