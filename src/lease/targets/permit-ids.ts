import { randomFillSync } from 'node:crypto'
import { systemClock } from '../../util/clock.ts'

const PERMIT_ID_BYTES = 16
/** Random bytes are drawn for many IDs at once, because each draw takes several microseconds. */
const randomPool = Buffer.alloc(256 * PERMIT_ID_BYTES)
let poolOffset = 0

function newPermitId(): string {
  const start = poolOffset
  if (start === 0) randomFillSync(randomPool)
  poolOffset = (start + PERMIT_ID_BYTES) % randomPool.length
  // Mix in the time. Processes that were restored from the same memory snapshot have the same pool, and would
  // otherwise create the same IDs.
  randomPool.writeInt32BE(randomPool.readInt32BE(start) ^ (systemClock.now() * 1e6), start)
  return randomPool.toString('hex', start, start + PERMIT_ID_BYTES)
}

/**
 * Creates the owner ID for `count` permits. It is a comma-separated list with one new random ID per permit.
 */
export function newPermitIds(count: number): string {
  return count === 1 ? newPermitId() : Array.from({ length: count }, newPermitId).join(',')
}

/** Creates a new owner ID that lists as many fresh permit IDs as `owner` does. */
export function replacementPermitIds(owner: string): string {
  return newPermitIds(owner.split(',').length)
}

/**
 * Abbreviates a comma-separated list of permit IDs for messages: the first ID, and how many more there are.
 */
export function abbreviatePermitIds(owner: string): string {
  const [first = '', ...otherIds] = owner.split(',')
  return otherIds.length === 0 ? first : `${first}+${String(otherIds.length)}`
}
