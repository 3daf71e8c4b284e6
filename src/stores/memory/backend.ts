import type { Clock } from '../../util/clock.js'
import { MemoryEngine } from './engine.js'
import { MemoryStore, sharedStore } from './store.js'
import { PreparedBackend } from '../../engine/backend.js'

/**
 * Creates the backend of an in-process store. Backends with the same name share a store; an empty name gives a private
 * one.
 */
export function memoryBackend(name: string, clock: Clock | undefined): PreparedBackend {
  return new PreparedBackend(() => ({
    engine: new MemoryEngine(name === '' ? new MemoryStore(clock) : sharedStore(name, clock)),
    userSupplied: false,
    close: () => Promise.resolve(),
  }))
}
