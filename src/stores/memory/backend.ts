import type { Clock } from '../../util/clock.js'
import { MemoryEngine } from './engine.js'
import { MemoryStore, sharedStore } from './store.js'
import { PreparedBacking } from '../../engine/backend.js'

/** A store in this process: without a name a private one. */
export function inMemory(name: string, clock: Clock | undefined): PreparedBacking {
  return new PreparedBacking(() => ({
    engine: new MemoryEngine(name === '' ? new MemoryStore(clock) : sharedStore(name, clock)),
    lent: false,
    close: () => Promise.resolve(),
  }))
}
