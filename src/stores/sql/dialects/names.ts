import { hash, randomInt } from 'node:crypto'
import type { Topic } from '../../../engine/engine.js'
import type { RowId } from './dialect.js'

const VERSION_LIMIT = 2 ** 48 - 1
/** PostgreSQL cuts the names of channels after 63 bytes. */
const CHANNEL_DIGITS = 40

/** The row of a name: of any length and characters, and no two names have the same. */
export function rowIdOf(name: string): RowId {
  return hash('sha256', name)
}

/** The row that holds the reservation of a row: its id with the last bit flipped. */
export function reservationIdOf(id: RowId): RowId {
  return id.slice(0, -1) + (Number.parseInt(id.slice(-1), 16) ^ 1).toString(16)
}

/** The name as the table shows it: control characters are written out, and so are quotes and backslashes. */
export function escapeName(name: string): string {
  return JSON.stringify(name).slice(1, -1)
}

/** The name that was shown so; undefined: somebody has written something else. */
export function unescapeName(escaped: string): string | undefined {
  try {
    return String(JSON.parse(`"${escaped}"`))
  } catch {
    return undefined
  }
}

/** Where the waiters of a topic are told. */
export function channelOf({ family, name, owner = '' }: Topic): string {
  return `hf_${rowIdOf(`${family}:${name}:${owner}`).slice(0, CHANNEL_DIGITS)}`
}

/** Never the same as one that the row has had, so that a late write does not hit what was deleted and made anew. */
export function newVersion(): number {
  return randomInt(1, VERSION_LIMIT)
}
