import type { LockType, LockTypeName, StoredObject } from './lock-type.js'
import { LOCK_TYPES } from './lock-type-table.js'

/** The object that a call is about. */
export interface Target extends StoredObject {
  readonly type: LockTypeName
  /** The name as the caller gave it. */
  readonly displayName: string
}

/** Returns the operations and traits of the target's type. */
export function typeOf(target: Target): LockType {
  return LOCK_TYPES[target.type]
}

/** An owner of this object, as messages and events show it. */
export function displayOwner(target: Target, owner: string): string {
  return typeOf(target).shared?.abbreviate(owner) ?? owner
}

/** Whether two targets are one lock: the same mapped name, whatever the class. */
export function sameLock(one: Target, other: Target): boolean {
  return one.name === other.name && LOCK_TYPES[one.type].keyspace === LOCK_TYPES[other.type].keyspace
}
