import type { LockType, LockTypeName, StoredObject } from './lock-type.ts'
import { LOCK_TYPES } from './lock-type-table.ts'

/** The lock or semaphore that a call operates on. */
export interface Target extends StoredObject {
  readonly type: LockTypeName
  /** The name as the caller gave it. */
  readonly displayName: string
}

/** Returns the operations and traits of the target's type. */
export function typeOf(target: Target): LockType {
  return LOCK_TYPES[target.type]
}

/** Formats an owner for messages and events, abbreviating a list of permit ids. */
export function displayOwner(target: Target, owner: string): string {
  return typeOf(target).shared?.abbreviate(owner) ?? owner
}

/** Whether two targets are the same lock in the store, even if their types differ. */
export function sameLock(target: Target, otherTarget: Target): boolean {
  return (
    target.name === otherTarget.name &&
    LOCK_TYPES[target.type].keyspace === LOCK_TYPES[otherTarget.type].keyspace
  )
}
