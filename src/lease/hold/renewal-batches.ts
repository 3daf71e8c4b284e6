import type { LockTypeName } from '../targets/lock-type.ts'
import type { Hold } from './hold.ts'

export const MAX_BATCH_SIZE = 100
/**
 * A renewal batch is full once its owner IDs total more than this many characters. The limit matters for
 * permit leases, whose owner ID is a list of permit IDs.
 */
const MAX_BATCH_CHARS = 20_000

/** Held locks that have the same type, hash slot and TTL, so that one command can renew them together. */
export interface RenewalGroup {
  readonly type: LockTypeName
  /** The hash slot in a cluster; otherwise empty. */
  readonly slot: string
  readonly ttlMs: number
  readonly holds: Hold[]
}

export function getOrAddGroup(groups: Map<string, RenewalGroup>, emptyGroup: RenewalGroup): RenewalGroup {
  const key = `${emptyGroup.type} ${emptyGroup.slot} ${String(emptyGroup.ttlMs)}`
  const existingGroup = groups.get(key)
  if (existingGroup !== undefined) return existingGroup
  groups.set(key, emptyGroup)
  return emptyGroup
}

/**
 * Splits held locks into batches, one for each renewal command. A batch has at most `MAX_BATCH_SIZE` locks,
 * and fewer if their owner IDs are long.
 */
export function splitIntoBatches(group: readonly Hold[]): readonly (readonly Hold[])[] {
  const batches: Hold[][] = []
  let charCount = Infinity
  for (const hold of group) {
    const lastBatch = batches.at(-1)
    if (lastBatch === undefined || lastBatch.length === MAX_BATCH_SIZE || charCount > MAX_BATCH_CHARS) {
      batches.push([hold])
      charCount = hold.owner.length
    } else {
      lastBatch.push(hold)
      charCount += hold.owner.length
    }
  }
  return batches
}
