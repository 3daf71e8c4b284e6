import type { Clock } from '../../util/clock.ts'
import { MemoryEngine } from './engine.ts'
import { MemoryStore, sharedStore } from './store.ts'
import { PreparedBackend } from '../../engine/backend.ts'

/**
 * Creates the backend of an in-process store. Backends with the same name share a store; an empty name gives a private
 * one.
 */
export function memoryBackend(name: string, clock: Clock | undefined, keyPrefix?: string): PreparedBackend {
  return new PreparedBackend(() => ({
    engine: new MemoryEngine(name === '' ? new MemoryStore(clock) : sharedStore(name, clock), keyPrefix),
    userSupplied: false,
    close: () => Promise.resolve(),
  }))
}
