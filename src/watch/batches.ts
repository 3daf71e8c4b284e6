import type { Engine } from '../engine/engine.ts'

const MAX_KEYS_PER_READ = 100

/** Groups the watched keys that one command can read together. */
export function splitIntoBatches(keys: readonly string[], engine: Engine): readonly (readonly string[])[] {
  const unfilledBatches = new Map<string, string[]>()
  const batches: string[][] = []
  for (const key of keys) {
    const batchKey = engine.batchKey(key)
    const batch = unfilledBatches.get(batchKey)
    if (batch !== undefined && batch.length < MAX_KEYS_PER_READ) batch.push(key)
    else {
      const newBatch = [key]
      unfilledBatches.set(batchKey, newBatch)
      batches.push(newBatch)
    }
  }
  return batches
}
