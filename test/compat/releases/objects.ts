/** The objects that the tests of releases use, and their options. */
import type { ExclusiveLock, Holdfast } from '../../../src/index.ts'
import type { Store } from './stores.ts'

export const VERY_LONG_MS = 600_000
export const HELD = { leaseTime: VERY_LONG_MS }
export const WAITING = { leaseTime: VERY_LONG_MS, pollInterval: VERY_LONG_MS }

export const LOCKS: Readonly<Record<string, (holdfast: Holdfast, name: string) => ExclusiveLock>> = {
  lock: (holdfast, name) => holdfast.lock(name),
  'lock without re-entry': (holdfast, name) => holdfast.lock(name, { reentrant: false }),
  'fair lock': (holdfast, name) => holdfast.fairLock(name),
  'fenced lock': (holdfast, name) => holdfast.fencedLock(name),
  'spin lock': (holdfast, name) => holdfast.spinLock(name),
  'write lock': (holdfast, name) => holdfast.readWriteLock(name).write,
  mutex: (holdfast, name) => holdfast.mutex(name),
  'multi-lock': (holdfast, name) => holdfast.multiLock([holdfast.lock(name), holdfast.lock(`${name}:too`)]),
}

/** The objects that each store does not support. */
export const MISSING: Readonly<Record<Store['kind'], readonly string[]>> = {
  redis: ['SQL guard'],
  postgres: ['watch', 'guarded value'],
  mysql: ['waitlist', 'watch', 'guarded value'],
  sqlite: ['waitlist', 'watch', 'guarded value', 'SQL guard'],
  zookeeper: [
    'waitlist',
    'ticket',
    'mutex',
    'spin lock',
    'semaphore',
    'red lock',
    'watch',
    'guarded value',
    'SQL guard',
  ],
}

let names = 0

/** Returns a unique name with characters that the ZooKeeper layout must escape. */
export function newName(): string {
  names += 1
  return `shared/ü:${names}.`
}
