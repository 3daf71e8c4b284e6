// Many callers in one process that wait for a lock each.
import { openContender } from '../contenders/open.mjs'

let endedCount = 0

export async function wait({ contender: label, url, names }) {
  const contender = await openContender(label, url)
  for (const name of names) void contender.acquire(name).finally(() => (endedCount += 1))
}

/** Returns the number of callers that no longer wait. */
export function countEnded() {
  return endedCount
}
