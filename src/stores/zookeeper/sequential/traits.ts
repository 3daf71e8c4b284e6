import type { ObjectType } from '../../../diagnostics.ts'
import type { StoreTraits } from '../../../engine/engine.ts'

/** The objects that ZooKeeper does not support, each with the advice for its error message. */
const UNSUPPORTED_OBJECT_ADVICE: Readonly<Partial<Record<ObjectType, string>>> = {
  mutex: 'use lock()',
  spinLock: 'use lock(), whose waiters are woken on release instead of polling',
  semaphore: 'use permitSemaphore(), whose permits are released when their session ends',
  redLock: 'use lock(), since an ensemble already decides by majority',
}

/** The traits of ZooKeeper. Every name is valid, because `encodeName` escapes what a path cannot contain. */
export const ZOOKEEPER_TRAITS: StoreTraits = {
  ordered: true,
  sessionBound: true,
  watchesOnlyExisting: true,
  unrefsConnections: true,
  checkObject,
  checkWatch: rejectWatch,
}

/** @throws TypeError if the store does not support this type of object */
function checkObject(type: ObjectType): void {
  const alternative = UNSUPPORTED_OBJECT_ADVICE[type]
  if (alternative !== undefined)
    throw new TypeError(`${type}() is not supported on zookeeper: ${alternative}`)
}

/** @throws TypeError always */
function rejectWatch(): void {
  throw new TypeError('watch() requires Redis or Valkey, and is not supported on zookeeper')
}
